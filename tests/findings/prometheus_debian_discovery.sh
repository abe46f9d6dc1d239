#!/bin/sh
# Debian 12's Prometheus rejects configurations that discover their targets in Kubernetes or Consul.
#
# The package is built without most service discovery plugins. Prometheus does not say so: it reports that the field does
# not exist, as for a misspelled one. Published configurations, for example those of kubernetes-mixin's users, therefore
# look invalid. Debian 13's package contains the plugins.
#
# Seen with prometheus 2.42.0+ds-5+deb12u1 from Debian 12. Output:
#
#     static_configs        accepted
#     file_sd_configs       accepted
#     kubernetes_sd_configs field kubernetes_sd_configs not found in type config.ScrapeConfig
#     consul_sd_configs     field consul_sd_configs not found in type config.ScrapeConfig
#
# Needs Debian 12 with its package lists (`apt-get update`). Fails if Prometheus behaves differently.
set -eu
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
cd "$folder"
apt-get download --quiet=2 prometheus=2.42.0+ds-5+deb12u1 2>/dev/null
dpkg --extract prometheus_*.deb package

check() {
    printf 'scrape_configs:\n- job_name: example\n  %s: %s\n' "$1" "$2" >prometheus.yml
    if package/usr/bin/promtool check config prometheus.yml >/dev/null 2>errors; then
        found=accepted
    else
        found=$(grep --only-matching 'field .*' errors)
    fi
    printf '%-21s %s\n' "$1" "$found"
}

{
    check static_configs '[{targets: ["localhost:9090"]}]'
    check file_sd_configs '[{files: [targets.json]}]'
    check kubernetes_sd_configs '[{role: pod}]'
    check consul_sd_configs '[{server: "localhost:8500"}]'
} | tee output
diff output - <<'EXPECTED'
static_configs        accepted
file_sd_configs       accepted
kubernetes_sd_configs field kubernetes_sd_configs not found in type config.ScrapeConfig
consul_sd_configs     field consul_sd_configs not found in type config.ScrapeConfig
EXPECTED
