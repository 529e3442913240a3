spec:
  spec:
    deviceManagerConfigs:
      macvlan:
        enabled: true
        parents:
        - ifName: eth0
          links: 110
    pools:
    - claims: NetworkOnly
      filter:
        deviceManagers:
        - macvlan
        parentIfNames:
        - eth0
      name: macvlan-eth0
      podCapabilities: NetRaw

