apiVersion: v1
data:
    password: ENC[AES256_GCM,data:X4mdJA4fcjDmDPWMoD/h5uw5rsyLtkbJqA9GkY2gZ2gN66xDx36kkOOylQY=,iv:mDnMlPvm9HNfu9vBpqKGR7bWH91IYyTZ/saRJ4Q9/f4=,tag:qVJIVxhM/VJUGzTQa/x69Q==,type:str]
kind: Secret
metadata:
    creationTimestamp: null
    name: shop
sops:
    age:
        - enc: |
            -----BEGIN AGE ENCRYPTED FILE-----
            YWdlLWVuY3J5cHRpb24ub3JnL3YxCi0+IFgyNTUxOSBabWU1dkQzZGhSVHoyQ05Z
            bDJoczJ3RkRpUTEyTUV0a2JwOU1ZVUM2ampVCjNYVmEvY2NyR2J6anJjVWVRZlcy
            ZmZGMkYxRXY0clBtMm1Gckh0TVZsNkUKLS0tIDY0b3NjejlhQm9nemIyMHhPQ21s
            Y2ZvL3NHemZUZzUyN0YxZEN0RG84czQK8sBVb99amTLBGCj+UNWTH+rpLSWYcf74
            7uvrB2+mXhFPxvoEglxSVxxbY00MUWjK8tRUvRxgxvadqQD4pX72qA==
            -----END AGE ENCRYPTED FILE-----
          recipient: age1y2na4ae9f0twpahw26hjqsdnq65l0mjh93xfy7lmladkudn3jdcs2dky0z
    encrypted_regex: ^(data|stringData)$
    lastmodified: "2027-01-08T18:54:41Z"
    mac: ENC[AES256_GCM,data:U4AbETrXmGR5nOkcTUc+ZRzrRXn1pMD6+5+tQYPJC97QUqJSBUVi3XfNZzorxdgqPfriAyf+Vv9Fk3tdnq9DaNGK4Fbx6ET5lXobhH9Ql/aVhO1gIMcEZlY3hHNf+jkTwcw0Q1WzG8k5ECkxrl5t91rYxvBWZxBX88mmqwlm06I=,iv:zSNN0izFlq4xhzYknKuxn22a/l7pHQS1giReK9LnPaw=,tag:dKrzy9lBofLvYRzN7Upb6A==,type:str]
    version: 3.13.1
