global: {image: {repository: argocd, tag: 3.4.3}}
redis: {image: {repository: redis, tag: "7.0"}}
# No package contains Dex.
dex: {enabled: false}
repoServer:
  # The cp of Debian 12 lacks `--update=none`.
  copyutil: {extraArgs: --no-clobber}
  # Only the official image contains Argo's script for GnuPG.
  env: [{name: ARGOCD_GPG_ENABLED, value: "false"}]
