creation_rules:
  - path_regex: bucket\.env$
    age: age1vaswtk457wm6xvajc4kdfqgk3flg0amalcn70atvlhljc5vauqaqv88t4f  # bucket.key
  - path_regex: passwords/.*\.yaml$
    encrypted_regex: ^(data|stringData)$
    age: age1y2na4ae9f0twpahw26hjqsdnq65l0mjh93xfy7lmladkudn3jdcs2dky0z  # shop.key
  - age: age1y2na4ae9f0twpahw26hjqsdnq65l0mjh93xfy7lmladkudn3jdcs2dky0z  # shop.key, for all other files
