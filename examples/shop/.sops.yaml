creation_rules:
  - path_regex: passwords/.*\.yaml$
    encrypted_regex: ^(data|stringData)$
    age: age1
