"""Runs the same scenarios with upstream's controllers and scheduler and with ours, and compares the results.

    scenario ──► Trial ──► World ──► upstream's programs, real time ──► result ──► tests/support/oracle/recorded
                               └───► our components, virtual time   ──► result ──► differences

| module | contents |
|---|---|
| `trial` | what a scenario can do and record |
| `world`, `kubelet`, `metrics` | the surroundings of a control plane |
| `play`, `ours`, `upstream` | run scenarios on a control plane |
| `results`, `differences` | store and compare results |
| `generated` | random scenarios |
"""
