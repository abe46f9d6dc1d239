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
    timeout-minutes: 780
    steps:
      - uses: actions/checkout@v5
        with:
          # The cache and the last report belong to root, so the action could not delete them.
          clean: false
      - run: sudo make nightly
      - uses: actions/upload-artifact@v6
        if: always()
        with:
          name: nightly
          include-hidden-files: true
          # The other folders can contain the keys of a lab.
          path: |
            .nightly/report.md
            .nightly/logs
  cloud-images:
    runs-on: [self-hosted, linux, libvirt]
    timeout-minutes: 240
    strategy:
      fail-fast: false
      max-parallel: 1
      matrix:
        image:
          - https://cloud-images.ubuntu.com/noble/current/noble-server-cloudimg-amd64.img
          - https://dl.rockylinux.org/pub/rocky/9/images/x86_64/Rocky-9-GenericCloud-Base.latest.x86_64.qcow2
          - https://download.fedoraproject.org/pub/fedora/linux/releases/43/Cloud/x86_64/images/Fedora-Cloud-Base-Generic-43-1.6.x86_64.qcow2
    env:
      LAB_PROVIDER: libvirt
      LAB_WORKERS: "1"
      LAB_DISK_GB: "20"
      LAB_IMAGE: /var/tmp/k8sfromscratch-cloud-image.qcow2
    steps:
      - uses: actions/checkout@v5
        with:
          clean: false
      - run: curl --fail --location --output "$LAB_IMAGE" "${{ matrix.image }}"
      - run: sudo --preserve-env make tools
      - run: sudo --preserve-env .venv/bin/kfs cluster boot --file inventories/lab.yaml
      - name: Make SELinux permissive, as the preflight demands
        run: |
          for machine in master-1 worker-1; do
            sudo --preserve-env .venv/bin/kfs cluster ssh --file inventories/lab.yaml "$machine" '[ ! -e /sys/fs/selinux/enforce ] || setenforce 0'
          done
      - run: sudo --preserve-env make lab
      - run: sudo --preserve-env .venv/bin/kfs cluster check --file inventories/lab.yaml
      - if: always()
        run: sudo --preserve-env make lab-down
