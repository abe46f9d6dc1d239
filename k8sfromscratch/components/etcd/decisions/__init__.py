"""etcd's pure rules for users, and its conversions of requests and responses."""
