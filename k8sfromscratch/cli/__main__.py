"""`python -m k8sfromscratch.cli` is the same as `kfs`."""

from k8sfromscratch.cli.main import main

if __name__ == "__main__":
    raise SystemExit(main())
