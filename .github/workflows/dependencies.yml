# Proposes new pins for the packages of Python and Debian. The repository must allow workflows to create pull requests.
name: dependencies
on:
  schedule:
    - cron: "15 5 * * 1"
  workflow_dispatch:
permissions:
  contents: read
jobs:
  # Resolving can run code of new packages, so this job has no right to write.
  lock:
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@v5
      - run: make lock UPGRADE=all
      - uses: actions/upload-artifact@v6
        with:
          name: locks
          path: |
            development.lock
            images/debian.lock
            k8sfromscratch/nodes.lock
  propose:
    needs: lock
    runs-on: ubuntu-24.04
    timeout-minutes: 10
    permissions:
      actions: write
      contents: write
      pull-requests: write
    steps:
      - uses: actions/checkout@v5
      - uses: actions/download-artifact@v7
        with:
          name: locks
          path: ${{ runner.temp }}/locks
      - run: |
          for lock in development.lock images/debian.lock k8sfromscratch/nodes.lock; do
            cp "$RUNNER_TEMP/locks/$lock" "$lock"
          done
      - id: request
        uses: peter-evans/create-pull-request@v8
        with:
          branch: update-pins
          commit-message: Update the pins of Python and Debian packages
          title: Update the pins of Python and Debian packages
          body: This is the result of `make lock UPGRADE=all`.
      # A pull request of a workflow starts no other workflow.
      - if: contains(fromJSON('["created", "updated"]'), steps.request.outputs.pull-request-operation)
        run: gh workflow run checks.yml --ref update-pins
        env:
          GH_TOKEN: ${{ github.token }}
