"""Virtual machines that Vagrant creates: the `provider`, Vagrant's list of `machines`, their `boxes`, and the
Vagrantfile's `settings` and `hooks`.
"""
