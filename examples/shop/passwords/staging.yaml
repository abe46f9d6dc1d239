apiVersion: v1
data:
    password: ENC[AES256_GCM,data:P4/RzyRrgIUrITZvUlnysb/eRDwBiBMwv4JWTN+Dl9R5TNd4xgcM6tr4/Rc=,iv:/nLjDR5HfmVQWiyQwzM3F1VnJnobTP6iOkUdn4um1gk=,tag:HkSnDjC93YdeuEIz7msZYQ==,type:str]
kind: Secret
metadata:
    creationTimestamp: null
    name: shop
sops:
    age:
        - enc: |
            -----BEGIN AGE ENCRYPTED FILE-----
            YWdlLWVuY3J5cHRpb24ub3JnL3YxCi0+IFgyNTUxOSBKQXpDTU9kdkJQbUpZemVx
            U0h2WnVDNW00cXFSUVdmaWxOUFRjc0ZqSzI0CjVIWGJZLzArNTRDZTN0SVlRcU1q
            T3ExeTJJQW9vRjVrRVpncGRmelpsbzgKLS0tIFlMNHVIUWYxYTA4NmRFb2pmQlRF
            N21SQ0pobnB1WHRpZkx5TUw3c2plRnMK6akMsVpdQMME8+SwbOsc/iUEkSAd5CsM
            RlxXAwnlEttrX9p+/O1kBx0GuiEztwJzz+1HaZcciH/K7yZlg9bqCw==
            -----END AGE ENCRYPTED FILE-----
          recipient: age1y2na4ae9f0twpahw26hjqsdnq65l0mjh93xfy7lmladkudn3jdcs2dky0z
    encrypted_regex: ^(data|stringData)$
    lastmodified: "2027-01-08T18:54:41Z"
    mac: ENC[AES256_GCM,data:M3v00bXBEx4vtbp4lLULwUNCEzWxLpnMBcJ9VZl7cXTIS1d/aBo9fqiMfHCBVvisglgWD+e1eo874nVlxM5FdP2HjmzgQO/3HhTv2U7rd0qsabC16Bo2sWMphjUS1FzoHhnXhBQCNbmk8Oxc1vJVQL2Fi6BJdj/xjawFjn12ef0=,iv:B+CBz7DQ0ZArVNODB4479kuNPF6eE71UaAI5uoko/l4=,tag:CMXNoDBCUhuOJBX8fN2rkg==,type:str]
    version: 3.13.1
