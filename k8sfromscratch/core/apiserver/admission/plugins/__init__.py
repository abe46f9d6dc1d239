"""The built-in admission plugins, with one module for each. `core.apiserver.admission.chain` defines their order."""
