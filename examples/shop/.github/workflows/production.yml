# Plans each pull request. On main, it applies the plan after a person has approved the environment `production`.
# The runners have Python, kubectl and sops, and reach the machines. Only those with the label `deploy` get an SSH key.
name: production
on:
  pull_request:
  push:
    branches: [main]
permissions:
  contents: read
env:
  SOPS_AGE_KEY: ${{ secrets.SOPS_AGE_KEY }}
defaults:
  run:
    shell: bash
jobs:
  plan:
    runs-on: [self-hosted, plan]
    steps:
      - uses: actions/checkout@v5
        with: {fetch-depth: 0}  # kfs checks that the commit contains the deployed one
      - run: |
          python3 -m venv "$RUNNER_TEMP/venv"
          "$RUNNER_TEMP/venv/bin/pip" install "$(echo wheels/*.whl)[provisioner]"
          echo "$RUNNER_TEMP/venv/bin" >>"$GITHUB_PATH"
      - env:
          PLAN_KUBECONFIG: ${{ secrets.PLAN_KUBECONFIG }}  # kfs cluster kubeconfig -f production.yaml --user ci-plan
        run: |
          (umask 077 && printf '%s\n' "$PLAN_KUBECONFIG" >"$RUNNER_TEMP/kubeconfig")
          kfs cluster plan -f production.yaml --kubeconfig "$RUNNER_TEMP/kubeconfig" --prune --out "$RUNNER_TEMP/plan.json"
      - uses: actions/upload-artifact@v4
        with: {name: plan, path: "${{ runner.temp }}/plan.json"}
  apply:
    if: github.event_name == 'push'
    needs: plan
    runs-on: [self-hosted, deploy]
    environment: production
    concurrency: production
    steps:
      - uses: actions/checkout@v5
        with: {fetch-depth: 0}
      - run: |
          python3 -m venv "$RUNNER_TEMP/venv"
          "$RUNNER_TEMP/venv/bin/pip" install "$(echo wheels/*.whl)[provisioner]"
          echo "$RUNNER_TEMP/venv/bin" >>"$GITHUB_PATH"
      - uses: actions/download-artifact@v5
        with: {name: plan, path: "${{ runner.temp }}"}
      - env:
          SSH_KEY: ${{ secrets.SSH_KEY }}  # a secret of the environment, like BUCKET_AGE_KEY
          SOPS_AGE_KEY: |
            ${{ secrets.SOPS_AGE_KEY }}
            ${{ secrets.BUCKET_AGE_KEY }}
          KNOWN_HOSTS: ${{ vars.KNOWN_HOSTS }}  # the host keys of the machines
          KFS_STATE_DIR: ${{ runner.temp }}/state  # the cluster's keys end with the job
        run: |
          mkdir -p ~/.ssh && printf '%s\n' "$KNOWN_HOSTS" >>~/.ssh/known_hosts
          eval "$(ssh-agent -s)" && trap 'ssh-agent -k' EXIT
          printf '%s\n' "$SSH_KEY" | ssh-add -
          kfs cluster take-over -f production.yaml --user ci-apply
          kfs cluster apply -f production.yaml --plan "$RUNNER_TEMP/plan.json"
