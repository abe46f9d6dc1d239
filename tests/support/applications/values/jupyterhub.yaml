hub:
  image: &image {name: jupyterhub, tag: 5.5.0}
  services: {test: {admin: true, apiToken: token-of-the-test}}
proxy: {chp: {image: *image}}
singleuser:
  image: *image
  networkTools: {image: {name: iptables, tag: 1.8.9}}
  storage: {homeMountPath: /srv/jupyterhub}
scheduling:
  userScheduler: {image: {name: kube-scheduler, tag: 1.34.3}}
prePuller:
  pause: {image: {tag: "3.10"}}
  # No package contains the program of this hook.
  hook: {enabled: false}
