# Each night, runs the next part of the search for faults. It needs a self-hosted runner with libvirt.
name: soak
on:
  schedule:
    - cron: "30 18 * * *"
  workflow_dispatch:
    inputs:
      part:
        description: A part or a group of `python -m tests.runners.soak --help`. By default, the date selects it.
permissions:
  contents: read
jobs:
  soak:
    runs-on: [self-hosted, linux, libvirt]
    timeout-minutes: 720
    steps:
      - uses: actions/checkout@v5
        with:
          # The cache and the last report belong to root, so the action could not delete them.
          clean: false
          # Tests of upgrades take the last release from the history.
          fetch-depth: 0
      - run: sudo make soak PART="$PART"
        env:
          PART: ${{ inputs.part }}
      - uses: actions/upload-artifact@v6
        if: always()
        with:
          name: soak
          include-hidden-files: true
          # The other folders can contain the keys of a lab.
          path: |
            .soak/report.md
            .soak/logs
