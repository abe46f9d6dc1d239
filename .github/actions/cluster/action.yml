name: Start a cluster of k8sfromscratch
description: Installs kfs, starts a cluster, and sets KUBECONFIG for the later steps.
inputs:
  file:
    description: The cluster file of a lab, whose pods really run. Without it, `kfs up` starts a cluster with simulated nodes.
    default: ""
  flags:
    description: Further flags of `kfs up`, such as `--nodes=3`.
    default: ""
runs:
  using: composite
  steps:
    - shell: bash
      env:
        FILE: ${{ inputs.file }}
        FLAGS: ${{ inputs.flags }}
      run: |
        source=$(cd "$GITHUB_ACTION_PATH/../../.." && pwd)
        pipx install "$source${FILE:+[provisioner]}"
        if [ -n "$FILE" ]; then
          kfs cluster apply --file "$FILE"
          kubeconfig=$(kfs cluster kubeconfig --file "$FILE" --path)
        else
          read -ra flags <<<"$FLAGS"
          kfs up --name github --detach "${flags[@]}"
          # The API is ready before the nodes are.
          for _ in {1..60}; do kfs cluster check --name github >/dev/null && break || sleep 1; done
          kfs cluster check --name github
          kubeconfig=$(kfs cluster kubeconfig --name github --path)
        fi
        echo "KUBECONFIG=$kubeconfig" >>"$GITHUB_ENV"
