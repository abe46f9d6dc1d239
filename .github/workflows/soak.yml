# Runs the other long tests once a week. It needs a self-hosted runner with libvirt.
name: soak
on:
  schedule:
    - cron: "0 6 * * 6"
  workflow_dispatch:
permissions:
  contents: read
jobs:
  soak:
    runs-on: [self-hosted, linux, libvirt]
    timeout-minutes: 1200
    steps:
      - uses: actions/checkout@v4
        with:
          # The cache and the last report belong to root, so the action could not delete them.
          clean: false
      - run: sudo make soak
      - uses: actions/upload-artifact@v4
        if: always()
        with:
          name: soak
          include-hidden-files: true
          # The other folders can contain the keys of a lab.
          path: |
            .soak/index.html
            .soak/junit
            .soak/logs
