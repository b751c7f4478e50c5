gateway:
  domain: gateway.example.org
  parentRefs: [{name: public, namespace: ingress, sectionName: https}]
