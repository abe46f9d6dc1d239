"""Explains the state of an object for `kfs why` and `kfs what-if`: one sentence with the cause, and a remedy.

    Snapshot (objects, events, time) ──► explain(object) ──► Explanation(cause, remedy, details, nodes)

The functions call the same decisions as the components: the filters and scores of `components.scheduler.decisions`, the
backends of `components.controller_manager.decisions`, the evictions of `components.apiserver.verbs.decisions`. They
read what only a kubelet or an admission plugin knows from the object's status and events.

| module | question |
|---|---|
| `answer` | which function explains which kind |
| `placement` | which nodes can run a pod, and which plugin rejects it on the others |
| `pods` | why is a pod not ready, or why does it run on its node |
| `containers` | why does a container not start, not stay alive, or not become ready |
| `workloads` | why do the pods of a workload not exist or not run |
| `start_order` | for which needs do pods wait |
| `config_history` | why is a template not rolled out, and which values have changed |
| `rejections` | which rule of the apiserver rejects pods |
| `services` | at which step does a connection to a Service end |
| `storage` | why does a claim have no volume |
| `machines` | why does a node run no new pods, or why can it not be drained |
| `deletion` | what keeps an object in Terminating |
"""
