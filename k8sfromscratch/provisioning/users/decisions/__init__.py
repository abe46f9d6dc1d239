"""The pure rules of the setting `users`."""
