global: {image: {repository: argocd, tag: 3.4.3}}
redis: {image: {repository: redis, tag: "7.0"}}
# No package contains Dex.
dex: {enabled: false}
# The cp of Debian 12 lacks `--update=none`.
repoServer: {copyutil: {extraArgs: --no-clobber}}
