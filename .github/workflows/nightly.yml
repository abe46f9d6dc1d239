# Runs the nightly tests. It needs a self-hosted runner with libvirt.
name: nightly
on:
  schedule:
    - cron: "30 2 * * *"
  workflow_dispatch:
permissions:
  contents: read
jobs:
  nightly:
    runs-on: [self-hosted, linux, libvirt]
    timeout-minutes: 720
    steps:
      - uses: actions/checkout@v4
        with:
          # The cache and the last report belong to root, so the action could not delete them.
          clean: false
      - run: sudo make nightly
      - uses: actions/upload-artifact@v4
        if: always()
        with:
          name: nightly
          include-hidden-files: true
          # The other folders can contain the keys of a lab.
          path: |
            .nightly/report.md
            .nightly/logs
