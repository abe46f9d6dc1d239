"""A generated test of rights: users with few rights send requests that aim at the objects of others.

    world       the objects with their marks, and what each user may read and change
    requests    combines users, methods, paths, parameters and bodies
    servers     runs our apiserver with the flags of the roles, or upstream's
    connections speaks HTTP/1.1 and HTTP/2
    player      sends a request, finds the changed objects in etcd, and restores them
    judge       finds foreign marks and changes, wrong audit events, and answers that upstream refuses

`tests/real/cluster/security/test_generated_rights.py` sends a sample, and `tests.runners.rights` any number.
"""
