# For those who host the repository where such workflows run: the nightly tests on a machine of one's own with libvirt.
name: nightly
on:
  schedule:
    - cron: "30 2 * * *"
  workflow_dispatch:
jobs:
  nightly:
    runs-on: [self-hosted, linux, libvirt]
    timeout-minutes: 540
    steps:
      - uses: actions/checkout@v4
      - run: sudo make nightly
      - uses: actions/upload-artifact@v4
        if: always()
        with:
          name: nightly
          path: .nightly
