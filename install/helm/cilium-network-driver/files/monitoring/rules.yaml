groups:
- name: cilium-network-driver
  rules:
  - alert: NetworkDriverDeviceFailed
    expr: sum by (node) (cilium_networkdriver_allocations{state="Failed"}) > 0
    for: 5m
    labels:
      severity: warning
    annotations:
      summary: "{{ $value }} prepared devices on {{ $labels.node }} could not be attached or released."
      runbook_url: https://github.com/cilium/networkdriver/blob/main/Documentation/troubleshoot.md#networkdriverdevicefailed
  - alert: NetworkDriverDeviceQuarantined
    expr: cilium_networkdriver_quarantined_devices > 0
    for: 5m
    labels:
      severity: warning
    annotations:
      summary: "{{ $value }} devices on {{ $labels.node }} are not published, because their state is unknown."
      runbook_url: https://github.com/cilium/networkdriver/blob/main/Documentation/troubleshoot.md#networkdriverdevicequarantined
  - alert: NetworkDriverDeviceUnhealthy
    expr: sum by (node, cause) (cilium_networkdriver_unhealthy_devices) > 0
    for: 5m
    labels:
      severity: warning
    annotations:
      summary: "{{ $value }} devices on {{ $labels.node }} are unhealthy: {{ $labels.cause }}."
      runbook_url: https://github.com/cilium/networkdriver/blob/main/Documentation/troubleshoot.md#networkdriverdeviceunhealthy
  - alert: NetworkDriverPublicationStale
    expr: cilium_networkdriver_publication_failing == 1
    for: 5m
    labels:
      severity: warning
    annotations:
      summary: "The ResourceSlices of {{ $labels.node }} cannot be updated, so the scheduler uses stale data."
      runbook_url: https://github.com/cilium/networkdriver/blob/main/Documentation/troubleshoot.md#networkdriverpublicationstale
  - alert: NetworkDriverNotRegistered
    expr: cilium_networkdriver_registered == 0
    for: 5m
    labels:
      severity: critical
    annotations:
      summary: "The agent on {{ $labels.node }} is not registered with kubelet; pods with claims do not start."
      runbook_url: https://github.com/cilium/networkdriver/blob/main/Documentation/troubleshoot.md#networkdrivernotregistered
  - alert: NetworkDriverRuntimeAway
    expr: cilium_networkdriver_nri_connected == 0
    for: 5m
    labels:
      severity: critical
    annotations:
      summary: "The agent on {{ $labels.node }} has no connection to the container runtime; pods with claims do not start."
      runbook_url: https://github.com/cilium/networkdriver/blob/main/Documentation/troubleshoot.md#networkdriverruntimeaway
  - alert: NetworkDriverLastConfig
    expr: cilium_networkdriver_last_config == 1
    for: 15m
    labels:
      severity: warning
    annotations:
      summary: "The agent on {{ $labels.node }} uses its last saved NodeConfig, because the API server has not responded."
      runbook_url: https://github.com/cilium/networkdriver/blob/main/Documentation/troubleshoot.md#networkdriverlastconfig
  - alert: NetworkDriverPrepareSlow
    expr: histogram_quantile(0.9, sum by (node, le) (rate(cilium_networkdriver_claim_operation_duration_seconds_bucket{operation="prepare",stage="none"}[15m]))) > 10
    for: 15m
    labels:
      severity: warning
    annotations:
      summary: "One in ten claims on {{ $labels.node }} takes more than {{ $value | humanizeDuration }} to prepare."
      runbook_url: https://github.com/cilium/networkdriver/blob/main/Documentation/troubleshoot.md#networkdriverprepareslow
  - alert: NetworkDriverPrepareFails
    expr: sum by (node) (increase(cilium_networkdriver_claim_operations_total{operation="prepare",result="error"}[15m])) > 3
    for: 15m
    labels:
      severity: warning
    annotations:
      summary: "Claims on {{ $labels.node }} repeatedly fail to be prepared."
      runbook_url: https://github.com/cilium/networkdriver/blob/main/Documentation/troubleshoot.md#networkdriverpreparefails
  - alert: NetworkDriverMovesFail
    expr: sum by (node, operation) (increase(cilium_networkdriver_moves_total{result="failure"}[15m])) > 3
    for: 15m
    labels:
      severity: warning
    annotations:
      summary: "Devices on {{ $labels.node }} repeatedly fail to {{ $labels.operation }}."
      runbook_url: https://github.com/cilium/networkdriver/blob/main/Documentation/troubleshoot.md#networkdrivermovesfail
  - alert: NetworkDriverPoolConflict
    expr: cilium_networkdriver_pool_conflicts > 0
    for: 15m
    labels:
      severity: warning
    annotations:
      summary: "{{ $value }} devices on {{ $labels.node }} match more than one pool."
      runbook_url: https://github.com/cilium/networkdriver/blob/main/Documentation/troubleshoot.md#networkdriverpoolconflict
  - alert: NetworkDriverPoolFull
    expr: sum by (pool) (cilium_networkdriver_pool_devices{state="free"}) == 0 and sum by (pool) (cilium_networkdriver_pool_devices{state="offered"}) > 0
    for: 30m
    labels:
      severity: info
    annotations:
      summary: "Pool {{ $labels.pool }} has no free device on any node; new pods stay Pending."
      runbook_url: https://github.com/cilium/networkdriver/blob/main/Documentation/troubleshoot.md#networkdriverpoolfull
  - alert: NetworkDriverNetworkNearlyFull
    expr: sum by (network, family) (cilium_networkdriver_operator_network_addresses{state="free"}) / sum by (network, family) (cilium_networkdriver_operator_network_addresses) < 0.1
    for: 15m
    labels:
      severity: warning
    annotations:
      summary: "Network {{ $labels.network }} has {{ $value | humanizePercentage }} of its {{ $labels.family }} addresses left."
      runbook_url: https://github.com/cilium/networkdriver/blob/main/Documentation/troubleshoot.md#networkdrivernetworknearlyfull
  - alert: NetworkDriverClusterConfigRefused
    expr: sum by (state) (cilium_networkdriver_operator_cluster_configs{state!="active"}) > 0
    for: 15m
    labels:
      severity: warning
    annotations:
      summary: "{{ $value }} ClusterConfigs are in state {{ $labels.state }}."
      runbook_url: https://github.com/cilium/networkdriver/blob/main/Documentation/troubleshoot.md#networkdriverclusterconfigrefused
  - alert: NetworkDriverNoLeader
    expr: sum(cilium_networkdriver_operator_leader) != 1
    for: 5m
    labels:
      severity: warning
    annotations:
      summary: "The operator has {{ $value }} leaders instead of one."
      runbook_url: https://github.com/cilium/networkdriver/blob/main/Documentation/troubleshoot.md#networkdrivernoleader
  - alert: NetworkDriverAPIRetries
    expr: sum by (job) (rate(cilium_networkdriver_api_requests_total{result="retry"}[15m])) > 1
    for: 15m
    labels:
      severity: warning
    annotations:
      summary: "{{ $labels.job }} retries {{ $value | humanize }} requests per second, because the API server is unavailable or busy."
      runbook_url: https://github.com/cilium/networkdriver/blob/main/Documentation/troubleshoot.md#networkdriverapiretries
