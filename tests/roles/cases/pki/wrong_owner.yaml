about: a user restored the file with the wrong owner
groups: [masters]
facts:
  Files: {/etc/kubernetes/pki/ca.crt: {wanted: true, owner: nobody}, /etc/kubernetes/keys.json: as wanted}
operations:
  - The cluster's authority:
      - write /etc/kubernetes/pki/ca.crt
