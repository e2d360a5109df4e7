apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources: [config.yaml, statefulset.yaml, services.yaml, disruption.yaml, network.yaml, shop.yaml]
images:
  # Where yours are.
  - { name: sojourn, newTag: 0.12.0 }
  - { name: sojourn-shop, newTag: 0.12.0 }
