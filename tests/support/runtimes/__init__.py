"""Container runtimes, images and pod networks that belong to one run of the tests."""
