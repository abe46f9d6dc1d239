# Each check.sh begins with this file. The check ends at its first failed command, and prints the verdict.
set -eu
: "${KUBECONFIG:?is not set. In the checkout, run: export KUBECONFIG=\$PWD/.lab/admin.kubeconfig}"
echo "Checking, for up to a minute …"
trap '[ $? = 0 ] && echo "Solved." || echo "Not solved yet."' EXIT
