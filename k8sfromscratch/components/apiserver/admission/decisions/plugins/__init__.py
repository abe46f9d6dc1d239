"""The built-in admission plugins, with one module for each. `components.apiserver.admission.decisions.chain` defines their order."""
