creation_rules:
  - path_regex: passwords/.*\.yaml$
    encrypted_regex: ^(data|stringData)$
    age: age1y2na4ae9f0twpahw26hjqsdnq65l0mjh93xfy7lmladkudn3jdcs2dky0z
