"""The setting `users`: the rights of people and jobs, their revocation, and the names of those that have the keys."""
