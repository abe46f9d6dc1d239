"""A machine in a temporary folder, on which the real `Remote` runs the real scripts and the real machine tool.

    Remote ─► `machine` ─► sh ─► stand_in.sh ─► `machine` ─┬► `system`: systemctl, umount, apt-get, …
                                                           ├► `folder`: checks and counts rm, mv, sync, …
                                                           └► `tool`: the machine tool, in this process

It needs neither root nor namespaces. Four measures keep a broken script from changing anything else:

1. `machine` puts the folder before each absolute path of a command.
2. PATH has only listed programs. Those that change the system are stand-ins.
3. A program that changes files fails the test if one of its paths leaves the folder.
4. The kernel rejects all other writes, and signals to other processes (`confinement`).
"""
