"""Types of the conditions in the status of a CustomResourceDefinition."""

ESTABLISHED, NAMES_ACCEPTED, TERMINATING = "Established", "NamesAccepted", "Terminating"
