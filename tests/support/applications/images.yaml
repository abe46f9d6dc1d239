# The images of the applications. Each has the layer `base`, and one more layer for each of its fields; see images.py.
# Debian's release pins the versions of its packages.
base:
  debian: [base-files, bash, coreutils, dash, findutils, gawk, grep, hostname, netbase, procps, python3, sed, tar, tini]

traefik:3.7.1:
  conda: [traefik=3.7.1]
  entrypoint: [traefik]
coredns:1.8.4:
  conda: [coredns=1.8.4]
  entrypoint: [coredns]
patroni:4.1.5:
  debian: [postgresql-15, python3-psycopg2]
  # PostgreSQL needs them only to compile queries.
  without: [libllvm14, libz3-4]
  pypi: ["patroni[kubernetes]==4.1.5"]
  path: /usr/lib/postgresql/15/bin
rabbitmq:3.10.8:
  debian: [rabbitmq-server, amqp-tools]
  path: /usr/lib/rabbitmq/bin
haproxy:2.6:
  debian: [haproxy]
redis:7.0:
  debian: [redis-server]
  entrypoint: [redis-server]
rsyslog:8.2302:
  debian: [rsyslog-kubernetes]
node-exporter:1.5.0:
  debian: [prometheus-node-exporter]
  entrypoint: [prometheus-node-exporter]
luigi:3.6.0:
  pypi: [luigi==3.6.0, pykube-ng==23.6.0, setuptools==80.9.0]
argocd:3.4.3:
  debian: [git, gnupg]
  conda: [argocd-cli=3.4.3]
  links:
    usr/local/bin/argocd-application-controller: argocd
    usr/local/bin/argocd-applicationset-controller: argocd
    usr/local/bin/argocd-notifications: argocd
    usr/local/bin/argocd-repo-server: argocd
    usr/local/bin/argocd-server: argocd
  # As in the official image. Otherwise, each health check waits for a name server outside the cluster.
  variables: [GRPC_ENABLE_TXT_SERVICE_CONFIG=false]
  entrypoint: [tini, --]
  user: "999"
jupyterhub:5.5.0:
  debian: [nodejs, python3-pycurl]
  pypi: [jupyterhub==5.5.0, jupyterhub-kubespawner==7.0.0, jupyterhub-idle-culler==1.4.0, jupyter-server==2.17.0]
  npm: [configurable-http-proxy@4.6.3]
  directory: /srv/jupyterhub
dask:2026.3.0:
  pypi: [dask-kubernetes==2026.3.0, dask==2026.3.0]
spark:4.1.2:
  debian: [openjdk-17-jre-headless]
  conda: [pyspark=4.1.2]
  links: {opt/spark: /usr/local/site-packages/pyspark}
  path: /opt/spark/bin:/usr/lib/jvm/java-17-openjdk-amd64/bin
  # A short job does not profit from Java's second compiler.
  variables: [SPARK_HOME=/opt/spark, "JAVA_TOOL_OPTIONS=-XX:TieredStopAtLevel=1"]
airflow:3.3.2:
  debian: [libstdc++6, tzdata]
  pypi: [apache-airflow==3.3.2, apache-airflow-providers-cncf-kubernetes==12.0.0]
ansible:12.3.0:
  pypi: [ansible==12.3.0, kubernetes==37.0.3, jsonpatch==1.33]
kopf:1.45.2:
  pypi: [kopf==1.45.2, certbuilder==0.14.2]
  conda: [openssl=3.6.5]
opa:1.17.0:
  debian: [openssl]
  conda: [opa=1.17.0]
pepr:1.1.4:
  conda: [nodejs=22.22.3, icu=78.3, libgcc=16.2.0, libstdcxx=16.2.0, libuv=1.52.1, libzlib=1.3.2, openssl=3.6.5]
  npm: [pepr@1.1.4]
  links:
    app/node_modules/pepr: /usr/local/lib/node_modules/pepr
    app/node_modules/.bin: pepr/node_modules/.bin
  writable: [app]
  directory: /app
  entrypoint: [node]

# For JupyterHub's chart.
iptables:1.8.9:
  debian: [iptables]
  links: {usr/sbin/iptables: iptables-nft}
kube-scheduler:1.34.3:
  conda: [kubernetes-server=1.34.3]
