# Tests the shop in a new lab each night. The runner has Python, kubectl, sops and Docker.
name: nightly
on:
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:
permissions:
  contents: read
jobs:
  test:
    runs-on: [self-hosted, lab]
    concurrency: staging
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v5
        with: {fetch-depth: 0}
      - run: |
          python3 -m venv "$RUNNER_TEMP/venv"
          "$RUNNER_TEMP/venv/bin/pip" install "$(echo wheels/*.whl)[provisioner]" pytest
          echo "$RUNNER_TEMP/venv/bin" >>"$GITHUB_PATH"
      - run: pytest --kfs-cluster staging.yaml --junitxml reports/junit.xml
        env:
          SOPS_AGE_KEY: ${{ secrets.SOPS_AGE_KEY }}
      - if: always()
        uses: actions/upload-artifact@v4
        with: {name: reports, path: reports}
      - if: always()
        run: kfs cluster destroy -f staging.yaml --yes --if-exists
        env:
          SOPS_AGE_KEY: ${{ secrets.SOPS_AGE_KEY }}
