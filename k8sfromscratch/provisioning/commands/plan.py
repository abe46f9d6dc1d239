"""`kfs cluster plan`: lists what `apply` would change, and saves that for `apply --plan`. `plans` computes it.

With `--json`, each change has `machine`, `action`, `subject`, `detail` and `diff`. The exit code is 1 if a machine
cannot be deployed. A plan starts no machine, and creates or renews no key. It works on a temporary copy of the keys,
and it may add files to the cache of this host, because it needs the hashes of the code and the images. A plan needs no
lock, and has a note if a deployment is running.

- A service that crashes again and again can run at the moment of the plan. Its start is then not listed.
- A machine of the lab that does not exist is listed as one change. A stopped one is listed as one change, too. Its
  other changes are unknown until it runs.
- `--diff` shows no line of a file that may contain secrets, such as keys and kubeconfigs. In other files, it hides the
  values of passwords and tokens.
"""

import argparse
import sys

from k8sfromscratch.provisioning.codes import Code
from k8sfromscratch.provisioning.commands import selection
from k8sfromscratch.provisioning.commands.plans import plan_file
from k8sfromscratch.provisioning.commands.plans.planning import Scope, plan_from_record, plan_on_machines
from k8sfromscratch.provisioning.errors import SpecError


def run(arguments: argparse.Namespace) -> int:
    if arguments.out:
        plan_file.clear_output(arguments.out)
    cluster = selection.select(arguments)
    scope = Scope(arguments.prune, tuple(arguments.limit), selection.read_consents(arguments))
    if arguments.kubeconfig is None:
        bundle = selection.read_bundle(arguments, cluster)
        planned = plan_on_machines(cluster, scope, bundle, with_diff=arguments.diff, with_basis=bool(arguments.out))
    elif arguments.diff or arguments.limit or arguments.bundle:
        raise SpecError("--kubeconfig reads no machine: omit --diff, --limit and --bundle", code=Code.INVALID_ARGUMENTS)
    else:
        planned = plan_from_record(cluster, scope, arguments.kubeconfig)
    if status := selection.report_plan(arguments, planned.plan):
        return status
    if arguments.out:
        plan_file.write_plan(arguments.out, cluster.name, scope, planned)
        print(f"Saved. `kfs cluster apply --plan {arguments.out}` applies this plan.", file=sys.stderr)
    return selection.HAS_CHANGES if planned.plan.changes and arguments.exit_code else 0
