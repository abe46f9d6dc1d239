<?xml version="1.0" encoding="utf-8"?>
{# The sources are sets, because firewalld rejects a range that another zone has too. #}
<zone target="ACCEPT">
  <short>Kubernetes</short>
  <description>The machines and the pods of this machine's cluster.</description>
  <source ipset="k8sfromscratch-ipv4"/>
  <source ipset="k8sfromscratch-ipv6"/>
</zone>
