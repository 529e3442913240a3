groups:
- name: cilium-network-driver
  rules:
  - alert: NetworkDriverNoAgents
    expr: absent(cilium_networkdriver_registered)
    for: 5m
    labels:
      severity: critical
    annotations:
      summary: "No agent reports metrics; if the agents are down, pods with claims do not start."
      runbook: Documentation/troubleshooting/alerts.md#networkdrivernoagents
  - alert: NetworkDriverAgentDown
    expr: >-
      group by (node) (cilium_networkdriver_operator_agent_gone == 1 or
      (up{job=~".*cilium-network-driver-agent.*"} == 0
      unless on (job, instance) last_over_time(cilium_networkdriver_awaiting_config[1d]) == 1))
    for: 10m
    labels:
      severity: critical
    annotations:
      summary: "The agent on {{ $labels.node }} is down; pods with claims do not start there."
      runbook: Documentation/troubleshooting/alerts.md#networkdriveragentdown
  - alert: NetworkDriverNetworkDown
    expr: max by (network) (cilium_networkdriver_operator_network_down) == 1
    for: 5m
    labels:
      severity: critical
    annotations:
      summary: "No node serves the network {{ $labels.network }}; its new pods do not start."
      runbook: Documentation/troubleshooting/alerts.md#networkdrivernetworkdown
  - alert: NetworkDriverPodsCutOff
    expr: >-
      sum by (cause) (cilium_networkdriver_unhealthy_pods{tenant_can_cause="false",
      cause=~"GatewaySilent|LinkMissing|DriverGone|PFDown|NoCarrier|LeaseLost|VLANFiltered|BridgeFiltered|WrongParent|MTUTooSmall"}) > 0
    for: 5m
    labels:
      severity: critical
    annotations:
      summary: "{{ $value }} running pods lose traffic on a second network: {{ $labels.cause }}."
      runbook: Documentation/troubleshooting/alerts.md#networkdriverpodscutoff
  - alert: NetworkDriverPodsUnhealthy
    expr: sum by (cause) (cilium_networkdriver_unhealthy_pods{tenant_can_cause="true"}) > 0
    for: 5m
    labels:
      severity: warning
    annotations:
      summary: "{{ $value }} running pods report {{ $labels.cause }}, which their tenants may have caused."
      runbook: Documentation/troubleshooting/alerts.md#networkdriverpodsunhealthy
  - alert: NetworkDriverServiceAddressUnready
    expr: sum(max by (holder) (cilium_networkdriver_operator_service_addresses{holder!="ready"})) > 0
    for: 2m
    labels:
      severity: warning
    annotations:
      summary: "{{ $value }} Services have an address that no ready pod holds."
      runbook: Documentation/troubleshooting/alerts.md#networkdriverserviceaddressunready
  - alert: NetworkDriverJournalUnwritable
    expr: cilium_networkdriver_journal_unwritable == 1
    for: 5m
    labels:
      severity: critical
    annotations:
      summary: "The agent on {{ $labels.node }} cannot write its journal; pods with claims do not start there."
      runbook: Documentation/troubleshooting/alerts.md#networkdriverjournalunwritable
  - alert: NetworkDriverDeviceFailed
    expr: sum by (node) (cilium_networkdriver_failed_devices) > 0
    for: 5m
    labels:
      severity: warning
    annotations:
      summary: "{{ $value }} prepared devices on {{ $labels.node }} could not be attached or released."
      runbook: Documentation/troubleshooting/alerts.md#networkdriverdevicefailed
  - alert: NetworkDriverDeviceQuarantined
    expr: cilium_networkdriver_quarantined_devices > 0
    for: 5m
    labels:
      severity: warning
    annotations:
      summary: "{{ $value }} devices on {{ $labels.node }} are not published, because their state is unknown."
      runbook: Documentation/troubleshooting/alerts.md#networkdriverdevicequarantined
  - alert: NetworkDriverDeviceUnhealthy
    expr: sum by (node, cause) (cilium_networkdriver_unhealthy_devices) > 0
    for: 5m
    labels:
      severity: warning
    annotations:
      summary: "{{ $value }} devices on {{ $labels.node }} are unhealthy: {{ $labels.cause }}."
      runbook: Documentation/troubleshooting/alerts.md#networkdriverdeviceunhealthy
  - alert: NetworkDriverPublicationStale
    expr: cilium_networkdriver_publication_failing == 1
    for: 5m
    labels:
      severity: warning
    annotations:
      summary: "The ResourceSlices of {{ $labels.node }} cannot be updated, so the scheduler uses stale data."
      runbook: Documentation/troubleshooting/alerts.md#networkdriverpublicationstale
  - alert: NetworkDriverNotRegistered
    expr: cilium_networkdriver_registered == 0 unless cilium_networkdriver_awaiting_config == 1
    for: 5m
    labels:
      severity: critical
    annotations:
      summary: "The agent on {{ $labels.node }} is not registered with kubelet; pods with claims do not start."
      runbook: Documentation/troubleshooting/alerts.md#networkdrivernotregistered
  - alert: NetworkDriverRuntimeAway
    expr: cilium_networkdriver_nri_connected == 0 unless cilium_networkdriver_awaiting_config == 1
    for: 5m
    labels:
      severity: critical
    annotations:
      summary: "The agent on {{ $labels.node }} has no connection to the container runtime; pods with claims do not start."
      runbook: Documentation/troubleshooting/alerts.md#networkdriverruntimeaway
  - alert: NetworkDriverLastConfig
    expr: cilium_networkdriver_last_config == 1
    for: 15m
    labels:
      severity: warning
    annotations:
      summary: "The agent on {{ $labels.node }} uses its last saved NodeConfig, because the API server has not responded."
      runbook: Documentation/troubleshooting/alerts.md#networkdriverlastconfig
  - alert: NetworkDriverPrepareSlow
    expr: histogram_quantile(0.9, sum by (node, le) (rate(cilium_networkdriver_claim_operation_duration_seconds_bucket{operation="prepare",stage="none"}[15m]))) > 10
    for: 15m
    labels:
      severity: warning
    annotations:
      summary: "One in ten claims on {{ $labels.node }} takes more than {{ $value | humanizeDuration }} to prepare."
      runbook: Documentation/troubleshooting/alerts.md#networkdriverprepareslow
  - alert: NetworkDriverPrepareFails
    expr: sum by (node) (increase(cilium_networkdriver_claim_operations_total{operation="prepare",result="error"}[15m])) > 3
    for: 15m
    labels:
      severity: warning
    annotations:
      summary: "Claims on {{ $labels.node }} repeatedly fail to be prepared."
      runbook: Documentation/troubleshooting/alerts.md#networkdriverpreparefails
  - alert: NetworkDriverPodsWaitForAddresses
    expr: sum(increase(cilium_networkdriver_claim_operations_total{operation="prepare",result="waiting"}[15m])) > 3
    for: 15m
    labels:
      severity: warning
    annotations:
      summary: "Pods keep waiting for an address, because their network is full or the address is taken."
      runbook: Documentation/troubleshooting/alerts.md#networkdriverpodswaitforaddresses
  - alert: NetworkDriverMovesFail
    expr: sum by (node, operation) (increase(cilium_networkdriver_moves_total{result="failure"}[15m])) > 3
    for: 15m
    labels:
      severity: warning
    annotations:
      summary: "Devices on {{ $labels.node }} repeatedly fail to {{ $labels.operation }}."
      runbook: Documentation/troubleshooting/alerts.md#networkdrivermovesfail
  - alert: NetworkDriverPoolConflict
    expr: cilium_networkdriver_pool_conflicts > 0
    for: 15m
    labels:
      severity: warning
    annotations:
      summary: "{{ $value }} devices on {{ $labels.node }} match more than one pool."
      runbook: Documentation/troubleshooting/alerts.md#networkdriverpoolconflict
  - alert: NetworkDriverPoolFull
    expr: sum by (pool) (cilium_networkdriver_pool_devices{state="free"}) == 0 and sum by (pool) (cilium_networkdriver_pool_devices{state="offered"}) > 0
    for: 30m
    labels:
      severity: info
    annotations:
      summary: "Pool {{ $labels.pool }} has no free device on any node; new pods stay Pending."
      runbook: Documentation/troubleshooting/alerts.md#networkdriverpoolfull
  - alert: NetworkDriverNetworkNearlyFull
    expr: sum by (network, family) (cilium_networkdriver_operator_network_addresses{state="free"}) / sum by (network, family) (cilium_networkdriver_operator_network_addresses) < 0.1
    for: 15m
    labels:
      severity: warning
    annotations:
      summary: "Network {{ $labels.network }} has {{ $value | humanizePercentage }} of its {{ $labels.family }} addresses left."
      runbook: Documentation/troubleshooting/alerts.md#networkdrivernetworknearlyfull
  - alert: NetworkDriverClusterConfigRefused
    expr: sum by (state) (cilium_networkdriver_operator_cluster_configs{state!="active"}) > 0
    for: 15m
    labels:
      severity: warning
    annotations:
      summary: "{{ $value }} ClusterConfigs are in state {{ $labels.state }}."
      runbook: Documentation/troubleshooting/alerts.md#networkdriverclusterconfigrefused
  - alert: NetworkDriverNoLeader
    expr: (sum(cilium_networkdriver_operator_leader) or vector(0)) != 1
    for: 5m
    labels:
      severity: warning
    annotations:
      summary: "The operator has {{ $value }} leaders instead of one."
      runbook: Documentation/troubleshooting/alerts.md#networkdrivernoleader
  - alert: NetworkDriverAPIRetries
    expr: sum by (job) (rate(cilium_networkdriver_api_requests_total{result="retry"}[15m])) > 1
    for: 15m
    labels:
      severity: warning
    annotations:
      summary: "{{ $labels.job }} retries {{ $value | humanize }} requests per second, because the API server is unavailable or busy."
      runbook: Documentation/troubleshooting/alerts.md#networkdriverapiretries
