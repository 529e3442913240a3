# These pods work, so any finding would name a cause that is absent.
- name: nothing is wrong
  reasons: [Serving, AsConfigured, Ready, Attached]
- name: another NIC of the node is missing
  ways: [limit]
  patch: {spec: {deviceManagerConfigs: {macvlan: {parents: ["@parent", {ifName: eth9, links: 1}]}}}}
  reasons: [ConfigNotMet]
- name: the pod has the last address
  ways: [limit]
  patch: {subnet: {ranges: [{from: 10.9.0.10, to: 10.9.0.10}]}}
- name: the operator allocates for nodeName
  ways: [annotation]
  patch: {pod: {spec: {nodeName: $ID}}}
