"""The built-in admission plugins, with one module for each. `chain` defines their order."""
