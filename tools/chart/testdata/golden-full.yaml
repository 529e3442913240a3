---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: cilium-network-driver-operator
  namespace: "kube-system"
  labels:
    app.kubernetes.io/name: cilium-network-driver
    app.kubernetes.io/instance: "network-driver"
    app.kubernetes.io/part-of: cilium-network-driver
    app.kubernetes.io/version: "0.14.0-dev"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: cilium-network-driver-0.14.0-dev
    app.kubernetes.io/component: operator
spec:
  maxUnavailable: 1
  selector:
    matchLabels:
      app.kubernetes.io/name: cilium-network-driver
      app.kubernetes.io/instance: "network-driver"
      app.kubernetes.io/component: operator
---
apiVersion: v1
kind: ServiceAccount
metadata:
  name: "cilium-network-driver"
  namespace: "kube-system"
  labels:
    app.kubernetes.io/name: cilium-network-driver
    app.kubernetes.io/instance: "network-driver"
    app.kubernetes.io/part-of: cilium-network-driver
    app.kubernetes.io/version: "0.14.0-dev"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: cilium-network-driver-0.14.0-dev
    app.kubernetes.io/component: agent
  annotations:
    example.com/owner: net
---
apiVersion: v1
kind: ServiceAccount
metadata:
  name: "cilium-network-driver-operator"
  namespace: "kube-system"
  labels:
    app.kubernetes.io/name: cilium-network-driver
    app.kubernetes.io/instance: "network-driver"
    app.kubernetes.io/part-of: cilium-network-driver
    app.kubernetes.io/version: "0.14.0-dev"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: cilium-network-driver-0.14.0-dev
    app.kubernetes.io/component: operator
  annotations:
    example.com/owner: net
---
# The operator writes the webhook's certificate here, and so needs no permission to create Secrets.
apiVersion: v1
kind: Secret
metadata:
  name: cilium-network-driver-multus
  namespace: "kube-system"
  labels:
    app.kubernetes.io/name: cilium-network-driver
    app.kubernetes.io/instance: "network-driver"
    app.kubernetes.io/part-of: cilium-network-driver
    app.kubernetes.io/version: "0.14.0-dev"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: cilium-network-driver-0.14.0-dev
    app.kubernetes.io/component: operator
type: Opaque
---
# The agent's flags, one key per flag.
apiVersion: v1
kind: ConfigMap
metadata:
  name: cilium-network-driver-config
  namespace: "kube-system"
  labels:
    app.kubernetes.io/name: cilium-network-driver
    app.kubernetes.io/instance: "network-driver"
    app.kubernetes.io/part-of: cilium-network-driver
    app.kubernetes.io/version: "0.14.0-dev"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: cilium-network-driver-0.14.0-dev
    app.kubernetes.io/component: agent
data:
  auto-create-cilium-node-resource: "true"
  cdi-spec-dir: /run/cdi
  debug: "true"
  enable-network-driver: "true"
  gate-hook-path: /usr/libexec/nics/networkdriver-hook
  host-run-dir: /host/run
  k8s-client-burst: "20"
  k8s-client-qps: "30"
  kubelet-root-dir: /data/kubelet
  log-format: json
  network-driver-names-in-metrics: "true"
  nri-plugin-index: "20"
  nri-socket-path: /run/containerd-nri/nri.sock
  prometheus-serve-addr: :9972
  refused-runtime-handlers: runsc*,gvisor*,kata*
  sysfs-path: /host/sys
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: cilium-network-driver-dashboard
  namespace: "kube-system"
  labels:
    app.kubernetes.io/name: cilium-network-driver
    app.kubernetes.io/instance: "network-driver"
    app.kubernetes.io/part-of: cilium-network-driver
    app.kubernetes.io/version: "0.14.0-dev"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: cilium-network-driver-0.14.0-dev
    grafana_dashboard: "1"
  annotations:
    grafana_folder: Network
data:
  cilium-network-driver.json: |
    {
     "uid": "cilium-network-driver",
     "title": "Cilium Network Driver",
     "tags": [
      "cilium",
      "network-driver"
     ],
     "schemaVersion": 39,
     "version": 1,
     "editable": true,
     "refresh": "30s",
     "time": {
      "from": "now-1h",
      "to": "now"
     },
     "timezone": "",
     "graphTooltip": 1,
     "templating": {
      "list": [
       {
        "name": "datasource",
        "label": "Data source",
        "type": "datasource",
        "query": "prometheus",
        "current": {}
       },
       {
        "name": "node",
        "label": "Node",
        "type": "query",
        "datasource": {
         "type": "prometheus",
         "uid": "${datasource}"
        },
        "query": {
         "query": "label_values(cilium_networkdriver_registered, node)",
         "refId": "node"
        },
        "refresh": 2,
        "includeAll": true,
        "multi": true,
        "allValue": ".*",
        "current": {
         "text": "All",
         "value": "$__all"
        },
        "sort": 1
       },
       {
        "name": "namespace",
        "label": "Namespace",
        "type": "query",
        "datasource": {
         "type": "prometheus",
         "uid": "${datasource}"
        },
        "query": {
         "query": "label_values(cilium_networkdriver_device_receive_bytes_total, namespace)",
         "refId": "namespace"
        },
        "refresh": 2,
        "includeAll": true,
        "multi": true,
        "allValue": ".*",
        "current": {
         "text": "All",
         "value": "$__all"
        },
        "sort": 1
       }
      ]
     },
     "annotations": {
      "list": []
     },
     "panels": [
      {
       "id": 25,
       "type": "stat",
       "title": "Networks that are down",
       "description": "A network has its UID as its name, unless the Helm value namesInMetrics is set",
       "datasource": {
        "type": "prometheus",
        "uid": "${datasource}"
       },
       "gridPos": {
        "h": 8,
        "w": 12,
        "x": 0,
        "y": 0
       },
       "fieldConfig": {
        "defaults": {
         "unit": "short",
         "min": 0,
         "thresholds": {
          "mode": "absolute",
          "steps": [
           {
            "color": "green",
            "value": null
           },
           {
            "color": "red",
            "value": 1
           }
          ]
         }
        },
        "overrides": []
       },
       "targets": [
        {
         "refId": "A",
         "expr": "sum(max by (network) (cilium_networkdriver_operator_network_down)) or vector(0)",
         "legendFormat": "total",
         "datasource": {
          "type": "prometheus",
          "uid": "${datasource}"
         },
         "instant": true
        },
        {
         "refId": "B",
         "expr": "max by (network) (cilium_networkdriver_operator_network_down) == 1",
         "legendFormat": "{{network}}",
         "datasource": {
          "type": "prometheus",
          "uid": "${datasource}"
         },
         "instant": true
        }
       ],
       "options": {
        "textMode": "value_and_name"
       }
      },
      {
       "id": 26,
       "type": "stat",
       "title": "Unhealthy pods",
       "description": "Running pods with an unhealthy device or a silent gateway, by cause",
       "datasource": {
        "type": "prometheus",
        "uid": "${datasource}"
       },
       "gridPos": {
        "h": 8,
        "w": 12,
        "x": 12,
        "y": 0
       },
       "fieldConfig": {
        "defaults": {
         "unit": "short",
         "min": 0,
         "thresholds": {
          "mode": "absolute",
          "steps": [
           {
            "color": "green",
            "value": null
           },
           {
            "color": "red",
            "value": 1
           }
          ]
         }
        },
        "overrides": []
       },
       "targets": [
        {
         "refId": "A",
         "expr": "sum by (cause) (cilium_networkdriver_unhealthy_pods{node=~\"$node\"})",
         "legendFormat": "{{cause}}",
         "datasource": {
          "type": "prometheus",
          "uid": "${datasource}"
         },
         "instant": true
        }
       ],
       "options": {
        "textMode": "value_and_name"
       }
      },
      {
       "id": 1,
       "type": "stat",
       "title": "Ready nodes",
       "description": "",
       "datasource": {
        "type": "prometheus",
        "uid": "${datasource}"
       },
       "gridPos": {
        "h": 8,
        "w": 4,
        "x": 0,
        "y": 8
       },
       "fieldConfig": {
        "defaults": {
         "unit": "short",
         "min": 0
        },
        "overrides": []
       },
       "targets": [
        {
         "refId": "A",
         "expr": "count(cilium_networkdriver_registered{node=~\"$node\"} == 1 and on (node) cilium_networkdriver_nri_connected == 1) or vector(0)",
         "legendFormat": "serving",
         "datasource": {
          "type": "prometheus",
          "uid": "${datasource}"
         }
        },
        {
         "refId": "B",
         "expr": "count(cilium_networkdriver_registered{node=~\"$node\"})",
         "legendFormat": "all",
         "datasource": {
          "type": "prometheus",
          "uid": "${datasource}"
         }
        }
       ]
      },
      {
       "id": 2,
       "type": "stat",
       "title": "Free devices",
       "description": "Per pool, across all nodes",
       "datasource": {
        "type": "prometheus",
        "uid": "${datasource}"
       },
       "gridPos": {
        "h": 8,
        "w": 8,
        "x": 4,
        "y": 8
       },
       "fieldConfig": {
        "defaults": {
         "unit": "short",
         "min": 0
        },
        "overrides": []
       },
       "targets": [
        {
         "refId": "A",
         "expr": "sum by (pool) (cilium_networkdriver_pool_devices{node=~\"$node\",state=\"free\"})",
         "legendFormat": "{{pool}}",
         "datasource": {
          "type": "prometheus",
          "uid": "${datasource}"
         }
        }
       ]
      },
      {
       "id": 3,
       "type": "stat",
       "title": "Prepared devices",
       "description": "",
       "datasource": {
        "type": "prometheus",
        "uid": "${datasource}"
       },
       "gridPos": {
        "h": 8,
        "w": 8,
        "x": 12,
        "y": 8
       },
       "fieldConfig": {
        "defaults": {
         "unit": "short",
         "min": 0
        },
        "overrides": []
       },
       "targets": [
        {
         "refId": "A",
         "expr": "sum by (state) (cilium_networkdriver_allocations{node=~\"$node\"})",
         "legendFormat": "{{state}}",
         "datasource": {
          "type": "prometheus",
          "uid": "${datasource}"
         }
        }
       ]
      },
      {
       "id": 4,
       "type": "stat",
       "title": "Unhealthy devices",
       "description": "",
       "datasource": {
        "type": "prometheus",
        "uid": "${datasource}"
       },
       "gridPos": {
        "h": 8,
        "w": 4,
        "x": 20,
        "y": 8
       },
       "fieldConfig": {
        "defaults": {
         "unit": "short",
         "min": 0
        },
        "overrides": []
       },
       "targets": [
        {
         "refId": "A",
         "expr": "sum(cilium_networkdriver_quarantined_devices{node=~\"$node\"})",
         "legendFormat": "quarantined",
         "datasource": {
          "type": "prometheus",
          "uid": "${datasource}"
         }
        },
        {
         "refId": "B",
         "expr": "sum by (cause) (cilium_networkdriver_unhealthy_devices{node=~\"$node\"}) > 0",
         "legendFormat": "{{cause}}",
         "datasource": {
          "type": "prometheus",
          "uid": "${datasource}"
         }
        }
       ]
      },
      {
       "id": 27,
       "type": "timeseries",
       "title": "Nodes that serve each network",
       "description": "A network has its UID as its name, unless the Helm value namesInMetrics is set",
       "datasource": {
        "type": "prometheus",
        "uid": "${datasource}"
       },
       "gridPos": {
        "h": 8,
        "w": 12,
        "x": 0,
        "y": 16
       },
       "fieldConfig": {
        "defaults": {
         "unit": "short",
         "min": 0
        },
        "overrides": []
       },
       "targets": [
        {
         "refId": "A",
         "expr": "max by (network) (cilium_networkdriver_operator_network_serving_nodes)",
         "legendFormat": "{{network}}",
         "datasource": {
          "type": "prometheus",
          "uid": "${datasource}"
         }
        }
       ]
      },
      {
       "id": 28,
       "type": "timeseries",
       "title": "Unhealthy pods by cause",
       "description": "",
       "datasource": {
        "type": "prometheus",
        "uid": "${datasource}"
       },
       "gridPos": {
        "h": 8,
        "w": 12,
        "x": 12,
        "y": 16
       },
       "fieldConfig": {
        "defaults": {
         "unit": "short",
         "min": 0
        },
        "overrides": []
       },
       "targets": [
        {
         "refId": "A",
         "expr": "sum by (cause, tenant_can_cause) (cilium_networkdriver_unhealthy_pods{node=~\"$node\"})",
         "legendFormat": "{{cause}}, a tenant can cause it: {{tenant_can_cause}}",
         "datasource": {
          "type": "prometheus",
          "uid": "${datasource}"
         }
        }
       ]
      },
      {
       "id": 5,
       "type": "timeseries",
       "title": "Devices by pool",
       "description": "",
       "datasource": {
        "type": "prometheus",
        "uid": "${datasource}"
       },
       "gridPos": {
        "h": 8,
        "w": 12,
        "x": 0,
        "y": 24
       },
       "fieldConfig": {
        "defaults": {
         "unit": "short",
         "min": 0
        },
        "overrides": []
       },
       "targets": [
        {
         "refId": "A",
         "expr": "sum by (pool, state) (cilium_networkdriver_pool_devices{node=~\"$node\"})",
         "legendFormat": "{{pool}} {{state}}",
         "datasource": {
          "type": "prometheus",
          "uid": "${datasource}"
         }
        }
       ]
      },
      {
       "id": 6,
       "type": "timeseries",
       "title": "Free addresses",
       "description": "Shows UIDs unless the Helm value namesInMetrics is set.",
       "datasource": {
        "type": "prometheus",
        "uid": "${datasource}"
       },
       "gridPos": {
        "h": 8,
        "w": 12,
        "x": 12,
        "y": 24
       },
       "fieldConfig": {
        "defaults": {
         "unit": "percentunit",
         "min": 0
        },
        "overrides": []
       },
       "targets": [
        {
         "refId": "A",
         "expr": "sum by (network, family) (cilium_networkdriver_operator_network_addresses{state=\"free\"}) / sum by (network, family) (cilium_networkdriver_operator_network_addresses)",
         "legendFormat": "{{network}} {{family}}",
         "datasource": {
          "type": "prometheus",
          "uid": "${datasource}"
         }
        }
       ]
      },
      {
       "id": 24,
       "type": "timeseries",
       "title": "Total traffic",
       "description": "Bytes on the interfaces that the driver has given to pods.",
       "datasource": {
        "type": "prometheus",
        "uid": "${datasource}"
       },
       "gridPos": {
        "h": 8,
        "w": 12,
        "x": 0,
        "y": 32
       },
       "fieldConfig": {
        "defaults": {
         "unit": "Bps",
         "min": 0
        },
        "overrides": []
       },
       "targets": [
        {
         "refId": "A",
         "expr": "sum by (direction) (rate(cilium_networkdriver_traffic_bytes_total{node=~\"$node\"}[$__rate_interval]))",
         "legendFormat": "{{direction}}",
         "datasource": {
          "type": "prometheus",
          "uid": "${datasource}"
         }
        }
       ]
      },
      {
       "id": 23,
       "type": "timeseries",
       "title": "Dropped packets by cause",
       "description": "Packets that the driver's rules drop in pods. kubectl ndev pod and kubectl ndev observe show whose they are.",
       "datasource": {
        "type": "prometheus",
        "uid": "${datasource}"
       },
       "gridPos": {
        "h": 8,
        "w": 12,
        "x": 12,
        "y": 32
       },
       "fieldConfig": {
        "defaults": {
         "unit": "pps",
         "min": 0
        },
        "overrides": []
       },
       "targets": [
        {
         "refId": "A",
         "expr": "sum by (cause) (rate(cilium_networkdriver_dropped_packets_total{node=~\"$node\"}[$__rate_interval]))",
         "legendFormat": "{{cause}}",
         "datasource": {
          "type": "prometheus",
          "uid": "${datasource}"
         }
        }
       ]
      },
      {
       "id": 11,
       "type": "timeseries",
       "title": "Time to prepare a claim",
       "description": "",
       "datasource": {
        "type": "prometheus",
        "uid": "${datasource}"
       },
       "gridPos": {
        "h": 8,
        "w": 8,
        "x": 0,
        "y": 40
       },
       "fieldConfig": {
        "defaults": {
         "unit": "s",
         "min": 0
        },
        "overrides": []
       },
       "targets": [
        {
         "refId": "A",
         "expr": "histogram_quantile(0.5, sum by (le) (rate(cilium_networkdriver_claim_operation_duration_seconds_bucket{node=~\"$node\",operation=\"prepare\",stage=\"none\"}[$__rate_interval])))",
         "legendFormat": "half",
         "datasource": {
          "type": "prometheus",
          "uid": "${datasource}"
         }
        },
        {
         "refId": "B",
         "expr": "histogram_quantile(0.99, sum by (le) (rate(cilium_networkdriver_claim_operation_duration_seconds_bucket{node=~\"$node\",operation=\"prepare\",stage=\"none\"}[$__rate_interval])))",
         "legendFormat": "99 of 100",
         "datasource": {
          "type": "prometheus",
          "uid": "${datasource}"
         }
        }
       ]
      },
      {
       "id": 12,
       "type": "timeseries",
       "title": "Time to attach a device",
       "description": "",
       "datasource": {
        "type": "prometheus",
        "uid": "${datasource}"
       },
       "gridPos": {
        "h": 8,
        "w": 8,
        "x": 8,
        "y": 40
       },
       "fieldConfig": {
        "defaults": {
         "unit": "s",
         "min": 0
        },
        "overrides": []
       },
       "targets": [
        {
         "refId": "A",
         "expr": "histogram_quantile(0.5, sum by (le) (rate(cilium_networkdriver_move_duration_seconds_bucket{node=~\"$node\",operation=\"attach\",stage=\"none\"}[$__rate_interval])))",
         "legendFormat": "half",
         "datasource": {
          "type": "prometheus",
          "uid": "${datasource}"
         }
        },
        {
         "refId": "B",
         "expr": "histogram_quantile(0.99, sum by (le) (rate(cilium_networkdriver_move_duration_seconds_bucket{node=~\"$node\",operation=\"attach\",stage=\"none\"}[$__rate_interval])))",
         "legendFormat": "99 of 100",
         "datasource": {
          "type": "prometheus",
          "uid": "${datasource}"
         }
        }
       ]
      },
      {
       "id": 13,
       "type": "timeseries",
       "title": "Time to release a device",
       "description": "",
       "datasource": {
        "type": "prometheus",
        "uid": "${datasource}"
       },
       "gridPos": {
        "h": 8,
        "w": 8,
        "x": 16,
        "y": 40
       },
       "fieldConfig": {
        "defaults": {
         "unit": "s",
         "min": 0
        },
        "overrides": []
       },
       "targets": [
        {
         "refId": "A",
         "expr": "histogram_quantile(0.5, sum by (le) (rate(cilium_networkdriver_move_duration_seconds_bucket{node=~\"$node\",operation=\"free\",stage=\"none\"}[$__rate_interval])))",
         "legendFormat": "half",
         "datasource": {
          "type": "prometheus",
          "uid": "${datasource}"
         }
        },
        {
         "refId": "B",
         "expr": "histogram_quantile(0.99, sum by (le) (rate(cilium_networkdriver_move_duration_seconds_bucket{node=~\"$node\",operation=\"free\",stage=\"none\"}[$__rate_interval])))",
         "legendFormat": "99 of 100",
         "datasource": {
          "type": "prometheus",
          "uid": "${datasource}"
         }
        }
       ]
      },
      {
       "id": 14,
       "type": "timeseries",
       "title": "Failures by stage",
       "description": "",
       "datasource": {
        "type": "prometheus",
        "uid": "${datasource}"
       },
       "gridPos": {
        "h": 8,
        "w": 12,
        "x": 0,
        "y": 48
       },
       "fieldConfig": {
        "defaults": {
         "unit": "ops",
         "min": 0
        },
        "overrides": []
       },
       "targets": [
        {
         "refId": "A",
         "expr": "sum by (operation, stage) (rate(cilium_networkdriver_claim_operation_duration_seconds_count{node=~\"$node\",stage!=\"none\"}[$__rate_interval]))",
         "legendFormat": "{{operation}}: {{stage}}",
         "datasource": {
          "type": "prometheus",
          "uid": "${datasource}"
         }
        },
        {
         "refId": "B",
         "expr": "sum by (operation, stage) (rate(cilium_networkdriver_move_duration_seconds_count{node=~\"$node\",stage!=\"none\"}[$__rate_interval]))",
         "legendFormat": "{{operation}}: {{stage}}",
         "datasource": {
          "type": "prometheus",
          "uid": "${datasource}"
         }
        }
       ]
      },
      {
       "id": 15,
       "type": "timeseries",
       "title": "Requests to the API server",
       "description": "",
       "datasource": {
        "type": "prometheus",
        "uid": "${datasource}"
       },
       "gridPos": {
        "h": 8,
        "w": 12,
        "x": 12,
        "y": 48
       },
       "fieldConfig": {
        "defaults": {
         "unit": "reqps",
         "min": 0
        },
        "overrides": []
       },
       "targets": [
        {
         "refId": "A",
         "expr": "sum by (method, result) (rate(cilium_networkdriver_api_requests_total[$__rate_interval]))",
         "legendFormat": "{{method}} {{result}}",
         "datasource": {
          "type": "prometheus",
          "uid": "${datasource}"
         }
        }
       ]
      },
      {
       "id": 16,
       "type": "timeseries",
       "title": "Time since the last publication",
       "description": "ResourceSlices are written only when they change, so a high value is normal unless publication fails",
       "datasource": {
        "type": "prometheus",
        "uid": "${datasource}"
       },
       "gridPos": {
        "h": 8,
        "w": 12,
        "x": 0,
        "y": 56
       },
       "fieldConfig": {
        "defaults": {
         "unit": "s",
         "min": 0
        },
        "overrides": []
       },
       "targets": [
        {
         "refId": "A",
         "expr": "time() - (cilium_networkdriver_last_publication_timestamp_seconds{node=~\"$node\"} > 0)",
         "legendFormat": "{{node}}",
         "datasource": {
          "type": "prometheus",
          "uid": "${datasource}"
         }
        }
       ]
      },
      {
       "id": 17,
       "type": "timeseries",
       "title": "Publication failing",
       "description": "",
       "datasource": {
        "type": "prometheus",
        "uid": "${datasource}"
       },
       "gridPos": {
        "h": 8,
        "w": 12,
        "x": 12,
        "y": 56
       },
       "fieldConfig": {
        "defaults": {
         "unit": "short",
         "min": 0
        },
        "overrides": []
       },
       "targets": [
        {
         "refId": "A",
         "expr": "cilium_networkdriver_publication_failing{node=~\"$node\"}",
         "legendFormat": "{{node}}",
         "datasource": {
          "type": "prometheus",
          "uid": "${datasource}"
         }
        }
       ]
      },
      {
       "id": 29,
       "type": "row",
       "title": "Traffic of each pod (needs the Helm value namesInMetrics)",
       "collapsed": true,
       "gridPos": {
        "h": 1,
        "w": 24,
        "x": 0,
        "y": 64
       },
       "panels": [
        {
         "id": 7,
         "type": "timeseries",
         "title": "Received",
         "description": "The 20 devices that receive the most traffic. Needs the Helm value namesInMetrics.",
         "datasource": {
          "type": "prometheus",
          "uid": "${datasource}"
         },
         "gridPos": {
          "h": 8,
          "w": 12,
          "x": 0,
          "y": 65
         },
         "fieldConfig": {
          "defaults": {
           "unit": "Bps",
           "min": 0
          },
          "overrides": []
         },
         "targets": [
          {
           "refId": "A",
           "expr": "topk(20, sum by (namespace, pod, device) (rate(cilium_networkdriver_device_receive_bytes_total{node=~\"$node\",namespace=~\"$namespace\"}[$__rate_interval])))",
           "legendFormat": "{{namespace}}/{{pod}} {{device}}",
           "datasource": {
            "type": "prometheus",
            "uid": "${datasource}"
           }
          }
         ]
        },
        {
         "id": 8,
         "type": "timeseries",
         "title": "Sent",
         "description": "The 20 devices that send the most traffic. Needs the Helm value namesInMetrics.",
         "datasource": {
          "type": "prometheus",
          "uid": "${datasource}"
         },
         "gridPos": {
          "h": 8,
          "w": 12,
          "x": 12,
          "y": 65
         },
         "fieldConfig": {
          "defaults": {
           "unit": "Bps",
           "min": 0
          },
          "overrides": []
         },
         "targets": [
          {
           "refId": "A",
           "expr": "topk(20, sum by (namespace, pod, device) (rate(cilium_networkdriver_device_transmit_bytes_total{node=~\"$node\",namespace=~\"$namespace\"}[$__rate_interval])))",
           "legendFormat": "{{namespace}}/{{pod}} {{device}}",
           "datasource": {
            "type": "prometheus",
            "uid": "${datasource}"
           }
          }
         ]
        },
        {
         "id": 9,
         "type": "timeseries",
         "title": "Packets",
         "description": "By network. Needs the Helm value namesInMetrics.",
         "datasource": {
          "type": "prometheus",
          "uid": "${datasource}"
         },
         "gridPos": {
          "h": 8,
          "w": 12,
          "x": 0,
          "y": 73
         },
         "fieldConfig": {
          "defaults": {
           "unit": "pps",
           "min": 0
          },
          "overrides": []
         },
         "targets": [
          {
           "refId": "A",
           "expr": "sum by (network) (rate(cilium_networkdriver_device_receive_packets_total{node=~\"$node\",namespace=~\"$namespace\"}[$__rate_interval]))",
           "legendFormat": "{{network}} received",
           "datasource": {
            "type": "prometheus",
            "uid": "${datasource}"
           }
          },
          {
           "refId": "B",
           "expr": "sum by (network) (rate(cilium_networkdriver_device_transmit_packets_total{node=~\"$node\",namespace=~\"$namespace\"}[$__rate_interval]))",
           "legendFormat": "{{network}} sent",
           "datasource": {
            "type": "prometheus",
            "uid": "${datasource}"
           }
          }
         ]
        },
        {
         "id": 10,
         "type": "timeseries",
         "title": "Dropped",
         "description": "Needs the Helm value namesInMetrics.",
         "datasource": {
          "type": "prometheus",
          "uid": "${datasource}"
         },
         "gridPos": {
          "h": 8,
          "w": 12,
          "x": 12,
          "y": 73
         },
         "fieldConfig": {
          "defaults": {
           "unit": "pps",
           "min": 0
          },
          "overrides": []
         },
         "targets": [
          {
           "refId": "A",
           "expr": "sum by (namespace, pod, device) (rate(cilium_networkdriver_device_receive_dropped_total{node=~\"$node\",namespace=~\"$namespace\"}[$__rate_interval])) > 0",
           "legendFormat": "{{namespace}}/{{pod}} {{device}} received",
           "datasource": {
            "type": "prometheus",
            "uid": "${datasource}"
           }
          },
          {
           "refId": "B",
           "expr": "sum by (namespace, pod, device) (rate(cilium_networkdriver_device_transmit_dropped_total{node=~\"$node\",namespace=~\"$namespace\"}[$__rate_interval])) > 0",
           "legendFormat": "{{namespace}}/{{pod}} {{device}} sent",
           "datasource": {
            "type": "prometheus",
            "uid": "${datasource}"
           }
          }
         ]
        },
        {
         "id": 22,
         "type": "timeseries",
         "title": "Packets dropped by network policy",
         "description": "The 20 pods and directions with the most drops. Needs the Helm value namesInMetrics.",
         "datasource": {
          "type": "prometheus",
          "uid": "${datasource}"
         },
         "gridPos": {
          "h": 8,
          "w": 24,
          "x": 0,
          "y": 81
         },
         "fieldConfig": {
          "defaults": {
           "unit": "pps",
           "min": 0
          },
          "overrides": []
         },
         "targets": [
          {
           "refId": "A",
           "expr": "topk(20, sum by (namespace, pod, direction) (rate(cilium_networkdriver_policy_dropped_packets_total{node=~\"$node\"}[$__rate_interval])))",
           "legendFormat": "{{namespace}}/{{pod}} {{direction}}",
           "datasource": {
            "type": "prometheus",
            "uid": "${datasource}"
           }
          }
         ]
        }
       ]
      },
      {
       "id": 30,
       "type": "row",
       "title": "RDMA (needs RDMA devices and the Helm value namesInMetrics)",
       "collapsed": true,
       "gridPos": {
        "h": 1,
        "w": 24,
        "x": 0,
        "y": 65
       },
       "panels": [
        {
         "id": 18,
         "type": "timeseries",
         "title": "RDMA received by pod",
         "description": "port_rcv_data counts four-byte words. On a shared NIC, the values cover the whole port. Needs the Helm value namesInMetrics.",
         "datasource": {
          "type": "prometheus",
          "uid": "${datasource}"
         },
         "gridPos": {
          "h": 8,
          "w": 12,
          "x": 0,
          "y": 66
         },
         "fieldConfig": {
          "defaults": {
           "unit": "Bps",
           "min": 0
          },
          "overrides": []
         },
         "targets": [
          {
           "refId": "A",
           "expr": "topk(20, max by (namespace, pod, device) (rate(cilium_networkdriver_device_rdma_port_total{node=~\"$node\",namespace=~\"$namespace\",counter=~\"rx_bytes|rcvd_bytes\"}[$__rate_interval])) or 4 * max by (namespace, pod, device) (rate(cilium_networkdriver_device_rdma_port_total{node=~\"$node\",namespace=~\"$namespace\",counter=~\"port_rcv_data\"}[$__rate_interval])))",
           "legendFormat": "{{namespace}}/{{pod}} {{device}}",
           "datasource": {
            "type": "prometheus",
            "uid": "${datasource}"
           }
          }
         ]
        },
        {
         "id": 19,
         "type": "timeseries",
         "title": "RDMA sent by pod",
         "description": "port_xmit_data counts four-byte words. On a shared NIC, the values cover the whole port. Needs the Helm value namesInMetrics.",
         "datasource": {
          "type": "prometheus",
          "uid": "${datasource}"
         },
         "gridPos": {
          "h": 8,
          "w": 12,
          "x": 12,
          "y": 66
         },
         "fieldConfig": {
          "defaults": {
           "unit": "Bps",
           "min": 0
          },
          "overrides": []
         },
         "targets": [
          {
           "refId": "A",
           "expr": "topk(20, max by (namespace, pod, device) (rate(cilium_networkdriver_device_rdma_port_total{node=~\"$node\",namespace=~\"$namespace\",counter=~\"tx_bytes|sent_bytes\"}[$__rate_interval])) or 4 * max by (namespace, pod, device) (rate(cilium_networkdriver_device_rdma_port_total{node=~\"$node\",namespace=~\"$namespace\",counter=~\"port_xmit_data\"}[$__rate_interval])))",
           "legendFormat": "{{namespace}}/{{pod}} {{device}}",
           "datasource": {
            "type": "prometheus",
            "uid": "${datasource}"
           }
          }
         ]
        },
        {
         "id": 20,
         "type": "timeseries",
         "title": "RDMA congestion by pod",
         "description": "ECN marks, congestion notifications, and ticks without credits to send. Needs the Helm value namesInMetrics.",
         "datasource": {
          "type": "prometheus",
          "uid": "${datasource}"
         },
         "gridPos": {
          "h": 8,
          "w": 12,
          "x": 0,
          "y": 74
         },
         "fieldConfig": {
          "defaults": {
           "unit": "cps",
           "min": 0
          },
          "overrides": []
         },
         "targets": [
          {
           "refId": "A",
           "expr": "topk(20, sum by (namespace, pod, device, counter) (rate(cilium_networkdriver_device_rdma_port_total{node=~\"$node\",namespace=~\"$namespace\",counter=~\"(?i).*(cnp|ecn).*|port_xmit_wait\"}[$__rate_interval])) > 0)",
           "legendFormat": "{{namespace}}/{{pod}} {{device}} {{counter}}",
           "datasource": {
            "type": "prometheus",
            "uid": "${datasource}"
           }
          }
         ]
        },
        {
         "id": 21,
         "type": "timeseries",
         "title": "RDMA errors by pod",
         "description": "Errors, drops and retransmissions, under the names of the kernel driver. Needs the Helm value namesInMetrics.",
         "datasource": {
          "type": "prometheus",
          "uid": "${datasource}"
         },
         "gridPos": {
          "h": 8,
          "w": 12,
          "x": 12,
          "y": 74
         },
         "fieldConfig": {
          "defaults": {
           "unit": "cps",
           "min": 0
          },
          "overrides": []
         },
         "targets": [
          {
           "refId": "A",
           "expr": "topk(20, sum by (namespace, pod, device, counter) (rate(cilium_networkdriver_device_rdma_port_total{node=~\"$node\",namespace=~\"$namespace\",counter=~\"(?i).*(err|discard|drop|retrans|exceeded|out_of_|duplicate).*\"}[$__rate_interval])) > 0)",
           "legendFormat": "{{namespace}}/{{pod}} {{device}} {{counter}}",
           "datasource": {
            "type": "prometheus",
            "uid": "${datasource}"
           }
          }
         ]
        }
       ]
      }
     ]
    }
---
# The operator's flags, one key per flag.
apiVersion: v1
kind: ConfigMap
metadata:
  name: cilium-network-driver-operator-config
  namespace: "kube-system"
  labels:
    app.kubernetes.io/name: cilium-network-driver
    app.kubernetes.io/instance: "network-driver"
    app.kubernetes.io/part-of: cilium-network-driver
    app.kubernetes.io/version: "0.14.0-dev"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: cilium-network-driver-0.14.0-dev
    app.kubernetes.io/component: operator
data:
  debug: "true"
  enable-network-driver: "true"
  k8s-namespace: kube-system
  leader-election-lease-duration: 15s
  leader-election-renew-deadline: 10s
  leader-election-retry-period: 2s
  log-format: json
  network-driver-map-group-label: example.com/rack
  network-driver-map-port: "12200"
  network-driver-multus-namespaces: kube-system,openshift-multus
  network-driver-names-in-metrics: "true"
  network-driver-refresh-interval: 5m
  network-driver-webhook-port: "9443"
  network-driver-write-burst: "100"
  network-driver-write-qps: "5"
  operator-api-serve-addr: :9234
  prometheus-serve-addr: :9963
---
# The agent's permissions. It gets claims by name and cannot list or watch them.
# RBAC cannot distinguish nodes, so the admission policies limit the agent's writes to its own node.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: cilium-network-driver
  labels:
    app.kubernetes.io/name: cilium-network-driver
    app.kubernetes.io/instance: "network-driver"
    app.kubernetes.io/part-of: cilium-network-driver
    app.kubernetes.io/version: "0.14.0-dev"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: cilium-network-driver-0.14.0-dev
    app.kubernetes.io/component: agent
rules:
# The agent watches its Node's addresses and labels. The Node also owns the ResourceSlices.
- apiGroups: [""]
  resources: [nodes]
  verbs: [get, list, watch]
# The agent creates its node's CiliumNode with the Node's labels.
- apiGroups: [cilium.io]
  resources: [ciliumnodes]
  verbs: [list, watch, create, patch]
# The agent watches its node's pods to find their claims.
- apiGroups: [""]
  resources: [pods]
  verbs: [list, watch]
# The agent reports in events why a pod does not have its devices.
- apiGroups: [""]
  resources: [events]
  verbs: [create, patch]
- apiGroups: [resource.k8s.io]
  resources: [resourceclaims]
  verbs: [get]
- apiGroups: [resource.k8s.io]
  resources: [deviceclasses]
  verbs: [get]
- apiGroups: [resource.k8s.io]
  resources: [resourceclaims/status]
  verbs: [patch, update]
# Kubernetes 1.36 and later also require this permission to write device status. It applies only to claims that are
# allocated on the node that the agent's token is bound to.
- apiGroups: [resource.k8s.io]
  resources: [resourceclaims/driver]
  verbs: ["associated-node:patch", "associated-node:update"]
- apiGroups: [resource.k8s.io]
  resources: [resourceslices]
  verbs: [list, watch, create, update, delete]
- apiGroups: [cilium.io]
  resources: [ciliumnetworkdrivernodeconfigs]
  verbs: [list, watch]
# The agent reserves the GUIDs of InfiniBand VFs.
- apiGroups: [cilium.io]
  resources: [ciliumnetworkdriverguidblocks]
  verbs: [list, create]
# The agent checks that the driver's CRDs have all fields. It selects them by label, which RBAC cannot express.
- apiGroups: [apiextensions.k8s.io]
  resources: [customresourcedefinitions]
  verbs: [list, watch]
# The agent warns if clusterCIDRs omits an API server.
- apiGroups: [discovery.k8s.io]
  resources: [endpointslices]
  resourceNames: [kubernetes]
  verbs: [get]
# The agent lists networks to find the one that a claim names and to detect conflicts.
- apiGroups: [cilium.io]
  resources: [ciliumnetworkdrivernetworks]
  verbs: [list]
# The agent creates and deletes its devices' addresses. It releases and reuses retained addresses by updating them.
- apiGroups: [cilium.io]
  resources: [ciliumnetworkdriveraddresses]
  verbs: [get, list, watch, create, update, delete]
# The agent watches the address of a Service by name, and writes its status to take it or to give it up.
- apiGroups: [cilium.io]
  resources: [ciliumnetworkdriveraddresses/status]
  verbs: [update]
# The agent reads its node's prefixes, and requests those of its PFs and parents. Only the operator assigns them.
- apiGroups: [cilium.io]
  resources: [ciliumnetworkdriverprefixsets]
  verbs: [get, create, update]
# A namespace's labels decide which networks its claims may join.
- apiGroups: [""]
  resources: [namespaces]
  verbs: [get]
- apiGroups: [cilium.io]
  resources: [ciliumnetworkdrivernodeconfigs/status]
  verbs: [patch]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: cilium-network-driver-policies-agent
  labels:
    app.kubernetes.io/name: cilium-network-driver
    app.kubernetes.io/instance: "network-driver"
    app.kubernetes.io/part-of: cilium-network-driver
    app.kubernetes.io/version: "0.14.0-dev"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: cilium-network-driver-0.14.0-dev
    app.kubernetes.io/component: agent
rules:
- apiGroups: [k8s.cni.cncf.io]
  resources: [multi-networkpolicies]
  verbs: [list, watch]
- apiGroups: [cilium.io]
  resources: [ciliumnetworkdriverpeersets]
  verbs: [get, list, watch]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: cilium-network-driver-policies-operator
  labels:
    app.kubernetes.io/name: cilium-network-driver
    app.kubernetes.io/instance: "network-driver"
    app.kubernetes.io/part-of: cilium-network-driver
    app.kubernetes.io/version: "0.14.0-dev"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: cilium-network-driver-0.14.0-dev
    app.kubernetes.io/component: operator
rules:
- apiGroups: [k8s.cni.cncf.io]
  resources: [multi-networkpolicies]
  verbs: [list, watch]
- apiGroups: [cilium.io]
  resources: [ciliumnetworkdriverpeersets]
  verbs: [get, list, watch, create, update, delete]
- apiGroups: [""]
  resources: [pods, namespaces]
  verbs: [list, watch]
- apiGroups: [resource.k8s.io]
  resources: [resourceclaims]
  verbs: [list, watch]
- apiGroups: [events.k8s.io]
  resources: [events]
  verbs: [create, patch]
---
# The device map also watches these resources while someone views it.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: cilium-network-driver-map
  labels:
    app.kubernetes.io/name: cilium-network-driver
    app.kubernetes.io/instance: "network-driver"
    app.kubernetes.io/part-of: cilium-network-driver
    app.kubernetes.io/version: "0.14.0-dev"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: cilium-network-driver-0.14.0-dev
    app.kubernetes.io/component: operator
rules:
- apiGroups: [resource.k8s.io]
  resources: [resourceslices, resourceclaims]
  verbs: [list, watch]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: cilium-network-driver-multus
  labels:
    app.kubernetes.io/name: cilium-network-driver
    app.kubernetes.io/instance: "network-driver"
    app.kubernetes.io/part-of: cilium-network-driver
    app.kubernetes.io/version: "0.14.0-dev"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: cilium-network-driver-0.14.0-dev
    app.kubernetes.io/component: operator
rules:
- apiGroups: [""]
  resources: [pods, namespaces]
  verbs: [list, watch]
# The operator writes the network-status annotation through this subresource, which cannot change a pod's spec.
- apiGroups: [""]
  resources: [pods/status]
  verbs: [patch]
- apiGroups: [resource.k8s.io]
  resources: [deviceclasses, resourceclaims, resourceslices]
  verbs: [list, watch]
# The operator allocates shared parents for pods that name their node.
- apiGroups: [resource.k8s.io]
  resources: [resourceclaims, resourceclaims/status, resourceclaims/binding]
  verbs: [patch]
- apiGroups: [resource.k8s.io]
  resources: [devicetaintrules]
  verbs: [list]
- apiGroups: [resource.k8s.io]
  resources: [resourceclaimtemplates]
  verbs: [list, watch, create, delete]
# The webhook reads a guest's MAC addresses, and whether it has the pod network.
- apiGroups: [kubevirt.io]
  resources: [virtualmachineinstances]
  verbs: [get]
# The operator detects whether Multus runs.
- apiGroups: [apps]
  resources: [daemonsets]
  verbs: [list, watch]
- apiGroups: [admissionregistration.k8s.io]
  resources: [mutatingwebhookconfigurations]
  resourceNames: [cilium-network-driver-multus]
  verbs: [get, update]
- apiGroups: [events.k8s.io]
  resources: [events]
  verbs: [create, patch]
---
# The operator's permissions. It never deletes a ClusterConfig.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: cilium-network-driver-operator
  labels:
    app.kubernetes.io/name: cilium-network-driver
    app.kubernetes.io/instance: "network-driver"
    app.kubernetes.io/part-of: cilium-network-driver
    app.kubernetes.io/version: "0.14.0-dev"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: cilium-network-driver-0.14.0-dev
    app.kubernetes.io/component: operator
rules:
- apiGroups: [cilium.io]
  resources: [ciliumnodes]
  verbs: [list, watch]
# The operator finds the cluster's ranges, which second networks must leave to eth0.
- apiGroups: [networking.k8s.io]
  resources: [servicecidrs]
  verbs: [list, watch]
- apiGroups: [discovery.k8s.io]
  resources: [endpointslices]
  resourceNames: [kubernetes]
  verbs: [list, watch]
- apiGroups: [""]
  resources: [configmaps]
  resourceNames: [cilium-config]
  verbs: [list, watch]
- apiGroups: [crd.projectcalico.org]
  resources: [ippools, blockaffinities]
  verbs: [list, watch]
- apiGroups: [cilium.io]
  resources: [ciliumnetworkdriverclusterconfigs]
  verbs: [list, watch]
- apiGroups: [cilium.io]
  resources: [ciliumnetworkdriverclusterconfigs/status]
  verbs: [patch]
- apiGroups: [cilium.io]
  resources: [ciliumnetworkdrivernodeconfigs]
  verbs: [get, list, watch, create, patch, delete]
# The operator reports AgentGone, because a missing agent cannot report that itself.
- apiGroups: [cilium.io]
  resources: [ciliumnetworkdrivernodeconfigs/status]
  verbs: [patch]
# The operator writes the status of networks. It releases the addresses of removed nodes and expires retained ones.
- apiGroups: [cilium.io]
  resources: [ciliumnetworkdrivernetworks]
  verbs: [list, watch]
- apiGroups: [cilium.io]
  resources: [ciliumnetworkdrivernetworks/status]
  verbs: [patch]
- apiGroups: [cilium.io]
  resources: [ciliumnetworkdriveraddresses]
  verbs: [list, watch, patch, delete]
- apiGroups: [cilium.io]
  resources: [ciliumnetworkdriverprefixsets]
  verbs: [list, watch, create, update, delete]
- apiGroups: [cilium.io]
  resources: [ciliumnetworkdriverprefixsets/status]
  verbs: [update]
# The operator keeps the class and the claim templates of each network with deviceClass. A policy limits their content.
- apiGroups: [resource.k8s.io]
  resources: [deviceclasses]
  verbs: [list, watch, create, update, delete]
- apiGroups: [resource.k8s.io]
  resources: [resourceclaimtemplates]
  verbs: [list, watch, create, patch, delete]
- apiGroups: [""]
  resources: [namespaces]
  verbs: [list, watch]
- apiGroups: [""]
  resources: [nodes]
  verbs: [get, list, watch]
# Deleting a CRD deletes all its objects. The operator checks for that before it deletes any NodeConfig.
- apiGroups: [apiextensions.k8s.io]
  resources: [customresourcedefinitions]
  resourceNames: [ciliumnodes.cilium.io, ciliumnetworkdriverclusterconfigs.cilium.io]
  verbs: [get]
# The operator checks that the driver's CRDs have all fields. It selects them by label, which RBAC cannot express.
- apiGroups: [apiextensions.k8s.io]
  resources: [customresourcedefinitions]
  verbs: [list, watch]
---
# The operator's permissions for Services on a second network, for the addresses of LoadBalancer Services, and for a
# sample of pods that shows whether they use the Nodes' podCIDRs.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: cilium-network-driver-services
  labels:
    app.kubernetes.io/name: cilium-network-driver
    app.kubernetes.io/instance: "network-driver"
    app.kubernetes.io/part-of: cilium-network-driver
    app.kubernetes.io/version: "0.14.0-dev"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: cilium-network-driver-0.14.0-dev
    app.kubernetes.io/component: operator
rules:
- apiGroups: [""]
  resources: [services, pods]
  verbs: [list, watch]
- apiGroups: [resource.k8s.io]
  resources: [resourceclaims]
  verbs: [list, watch]
- apiGroups: [discovery.k8s.io]
  resources: [endpointslices]
  verbs: [list, watch, create, update, delete]
# The operator allocates the address of a Service, and names the pod that may take it.
- apiGroups: [cilium.io]
  resources: [ciliumnetworkdriveraddresses]
  verbs: [get, create]
- apiGroups: [cilium.io]
  resources: [ciliumnetworkdriveraddresses/status]
  verbs: [update]
# Some clusters require this permission to make a Service the owner of an EndpointSlice.
- apiGroups: [""]
  resources: [services/finalizers]
  verbs: [update]
- apiGroups: [""]
  resources: [events]
  verbs: [create, patch]
---
# Read-only permissions for using "kubectl ndev" across the cluster. Bind them to your users:
#   kubectl create clusterrolebinding ndev --clusterrole=cilium-network-driver-viewer --group=GROUP
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: cilium-network-driver-viewer
  labels:
    app.kubernetes.io/name: cilium-network-driver
    app.kubernetes.io/instance: "network-driver"
    app.kubernetes.io/part-of: cilium-network-driver
    app.kubernetes.io/version: "0.14.0-dev"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: cilium-network-driver-0.14.0-dev
    app.kubernetes.io/component: viewer
rules:
# The list of devices and their claims.
- apiGroups: [resource.k8s.io]
  resources: [resourceslices]
  verbs: [list]
- apiGroups: [resource.k8s.io]
  resources: [resourceclaims]
  verbs: [get, list]
- apiGroups: [cilium.io]
  resources: [ciliumnetworkdrivernodeconfigs, ciliumnetworkdrivernetworks, ciliumnetworkdriveraddresses]
  verbs: [get, list]
- apiGroups: [k8s.cni.cncf.io]
  resources: [multi-networkpolicies]
  verbs: [list]
# The diagnosis of a pod: its requests, the nodes that can meet them, and its events.
- apiGroups: [resource.k8s.io]
  resources: [resourceclaimtemplates, deviceclasses]
  verbs: [get, list]
- apiGroups: [resource.k8s.io]
  resources: [devicetaintrules]
  verbs: [list]
- apiGroups: [cilium.io]
  resources: [ciliumnetworkdriverclusterconfigs]
  verbs: [list]
# The status also finds the pods that wait without a claim, and the pods of the agents and the operator.
- apiGroups: [""]
  resources: [pods, namespaces]
  verbs: [get, list]
- apiGroups: [""]
  resources: [events, nodes]
  verbs: [list]
# The plugin warns of a foreign CRD, under which no status can report that.
- apiGroups: [apiextensions.k8s.io]
  resources: [customresourcedefinitions]
  verbs: [list]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: cilium-network-driver
  labels:
    app.kubernetes.io/name: cilium-network-driver
    app.kubernetes.io/instance: "network-driver"
    app.kubernetes.io/part-of: cilium-network-driver
    app.kubernetes.io/version: "0.14.0-dev"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: cilium-network-driver-0.14.0-dev
    app.kubernetes.io/component: agent
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: cilium-network-driver
subjects:
- kind: ServiceAccount
  name: "cilium-network-driver"
  namespace: "kube-system"
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: cilium-network-driver-policies-agent
  labels:
    app.kubernetes.io/name: cilium-network-driver
    app.kubernetes.io/instance: "network-driver"
    app.kubernetes.io/part-of: cilium-network-driver
    app.kubernetes.io/version: "0.14.0-dev"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: cilium-network-driver-0.14.0-dev
    app.kubernetes.io/component: agent
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: cilium-network-driver-policies-agent
subjects:
- kind: ServiceAccount
  name: "cilium-network-driver"
  namespace: "kube-system"
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: cilium-network-driver-policies-operator
  labels:
    app.kubernetes.io/name: cilium-network-driver
    app.kubernetes.io/instance: "network-driver"
    app.kubernetes.io/part-of: cilium-network-driver
    app.kubernetes.io/version: "0.14.0-dev"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: cilium-network-driver-0.14.0-dev
    app.kubernetes.io/component: operator
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: cilium-network-driver-policies-operator
subjects:
- kind: ServiceAccount
  name: "cilium-network-driver-operator"
  namespace: "kube-system"
---
# The device map needs the same permissions as "kubectl ndev".
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: cilium-network-driver-map-viewer
  labels:
    app.kubernetes.io/name: cilium-network-driver
    app.kubernetes.io/instance: "network-driver"
    app.kubernetes.io/part-of: cilium-network-driver
    app.kubernetes.io/version: "0.14.0-dev"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: cilium-network-driver-0.14.0-dev
    app.kubernetes.io/component: operator
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: cilium-network-driver-viewer
subjects:
- kind: ServiceAccount
  name: "cilium-network-driver-operator"
  namespace: "kube-system"
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: cilium-network-driver-map
  labels:
    app.kubernetes.io/name: cilium-network-driver
    app.kubernetes.io/instance: "network-driver"
    app.kubernetes.io/part-of: cilium-network-driver
    app.kubernetes.io/version: "0.14.0-dev"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: cilium-network-driver-0.14.0-dev
    app.kubernetes.io/component: operator
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: cilium-network-driver-map
subjects:
- kind: ServiceAccount
  name: "cilium-network-driver-operator"
  namespace: "kube-system"
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: cilium-network-driver-multus
  labels:
    app.kubernetes.io/name: cilium-network-driver
    app.kubernetes.io/instance: "network-driver"
    app.kubernetes.io/part-of: cilium-network-driver
    app.kubernetes.io/version: "0.14.0-dev"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: cilium-network-driver-0.14.0-dev
    app.kubernetes.io/component: operator
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: cilium-network-driver-multus
subjects:
- kind: ServiceAccount
  name: "cilium-network-driver-operator"
  namespace: "kube-system"
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: cilium-network-driver-operator
  labels:
    app.kubernetes.io/name: cilium-network-driver
    app.kubernetes.io/instance: "network-driver"
    app.kubernetes.io/part-of: cilium-network-driver
    app.kubernetes.io/version: "0.14.0-dev"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: cilium-network-driver-0.14.0-dev
    app.kubernetes.io/component: operator
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: cilium-network-driver-operator
subjects:
- kind: ServiceAccount
  name: "cilium-network-driver-operator"
  namespace: "kube-system"
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: cilium-network-driver-services
  labels:
    app.kubernetes.io/name: cilium-network-driver
    app.kubernetes.io/instance: "network-driver"
    app.kubernetes.io/part-of: cilium-network-driver
    app.kubernetes.io/version: "0.14.0-dev"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: cilium-network-driver-0.14.0-dev
    app.kubernetes.io/component: operator
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: cilium-network-driver-services
subjects:
- kind: ServiceAccount
  name: "cilium-network-driver-operator"
  namespace: "kube-system"
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: cilium-network-driver-multus
  namespace: "kube-system"
  labels:
    app.kubernetes.io/name: cilium-network-driver
    app.kubernetes.io/instance: "network-driver"
    app.kubernetes.io/part-of: cilium-network-driver
    app.kubernetes.io/version: "0.14.0-dev"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: cilium-network-driver-0.14.0-dev
    app.kubernetes.io/component: operator
rules:
- apiGroups: [""]
  resources: [secrets]
  resourceNames: [cilium-network-driver-multus]
  verbs: [get, update]
---
# Events about cluster-scoped objects, such as ClusterConfigs and NodeConfigs, go to the default namespace.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: cilium-network-driver-operator-events
  namespace: default
  labels:
    app.kubernetes.io/name: cilium-network-driver
    app.kubernetes.io/instance: "network-driver"
    app.kubernetes.io/part-of: cilium-network-driver
    app.kubernetes.io/version: "0.14.0-dev"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: cilium-network-driver-0.14.0-dev
    app.kubernetes.io/component: operator
rules:
- apiGroups: [events.k8s.io]
  resources: [events]
  verbs: [create, patch]
---
# Leader election and its events. RBAC cannot limit the verb "create" to a name.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: cilium-network-driver-operator
  namespace: "kube-system"
  labels:
    app.kubernetes.io/name: cilium-network-driver
    app.kubernetes.io/instance: "network-driver"
    app.kubernetes.io/part-of: cilium-network-driver
    app.kubernetes.io/version: "0.14.0-dev"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: cilium-network-driver-0.14.0-dev
    app.kubernetes.io/component: operator
rules:
- apiGroups: [coordination.k8s.io]
  resources: [leases]
  verbs: [create]
- apiGroups: [coordination.k8s.io]
  resources: [leases]
  resourceNames: [cilium-network-driver-operator]
  verbs: [get, update]
- apiGroups: ["", events.k8s.io]
  resources: [events]
  verbs: [create, patch]
# The operator watches the agent pods to detect nodes without an agent.
- apiGroups: [""]
  resources: [pods]
  verbs: [list, watch]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: cilium-network-driver-multus
  namespace: "kube-system"
  labels:
    app.kubernetes.io/name: cilium-network-driver
    app.kubernetes.io/instance: "network-driver"
    app.kubernetes.io/part-of: cilium-network-driver
    app.kubernetes.io/version: "0.14.0-dev"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: cilium-network-driver-0.14.0-dev
    app.kubernetes.io/component: operator
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: cilium-network-driver-multus
subjects:
- kind: ServiceAccount
  name: "cilium-network-driver-operator"
  namespace: "kube-system"
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: cilium-network-driver-operator-events
  namespace: default
  labels:
    app.kubernetes.io/name: cilium-network-driver
    app.kubernetes.io/instance: "network-driver"
    app.kubernetes.io/part-of: cilium-network-driver
    app.kubernetes.io/version: "0.14.0-dev"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: cilium-network-driver-0.14.0-dev
    app.kubernetes.io/component: operator
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: cilium-network-driver-operator-events
subjects:
- kind: ServiceAccount
  name: "cilium-network-driver-operator"
  namespace: "kube-system"
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: cilium-network-driver-operator
  namespace: "kube-system"
  labels:
    app.kubernetes.io/name: cilium-network-driver
    app.kubernetes.io/instance: "network-driver"
    app.kubernetes.io/part-of: cilium-network-driver
    app.kubernetes.io/version: "0.14.0-dev"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: cilium-network-driver-0.14.0-dev
    app.kubernetes.io/component: operator
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: cilium-network-driver-operator
subjects:
- kind: ServiceAccount
  name: "cilium-network-driver-operator"
  namespace: "kube-system"
---
apiVersion: v1
kind: Service
metadata:
  name: cilium-network-driver-agent-metrics
  namespace: "kube-system"
  labels:
    app.kubernetes.io/name: cilium-network-driver
    app.kubernetes.io/instance: "network-driver"
    app.kubernetes.io/part-of: cilium-network-driver
    app.kubernetes.io/version: "0.14.0-dev"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: cilium-network-driver-0.14.0-dev
    app.kubernetes.io/component: agent
spec:
  clusterIP: None
  selector:
    app.kubernetes.io/name: cilium-network-driver
    app.kubernetes.io/instance: "network-driver"
    app.kubernetes.io/component: agent
  ports:
  - name: metrics
    port: 9972
    targetPort: metrics
    protocol: TCP
---
apiVersion: v1
kind: Service
metadata:
  name: cilium-network-driver-operator-metrics
  namespace: "kube-system"
  labels:
    app.kubernetes.io/name: cilium-network-driver
    app.kubernetes.io/instance: "network-driver"
    app.kubernetes.io/part-of: cilium-network-driver
    app.kubernetes.io/version: "0.14.0-dev"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: cilium-network-driver-0.14.0-dev
    app.kubernetes.io/component: operator
spec:
  clusterIP: None
  selector:
    app.kubernetes.io/name: cilium-network-driver
    app.kubernetes.io/instance: "network-driver"
    app.kubernetes.io/component: operator
  ports:
  - name: metrics
    port: 9963
    targetPort: metrics
    protocol: TCP
---
apiVersion: v1
kind: Service
metadata:
  name: cilium-network-driver-multus
  namespace: "kube-system"
  labels:
    app.kubernetes.io/name: cilium-network-driver
    app.kubernetes.io/instance: "network-driver"
    app.kubernetes.io/part-of: cilium-network-driver
    app.kubernetes.io/version: "0.14.0-dev"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: cilium-network-driver-0.14.0-dev
    app.kubernetes.io/component: operator
spec:
  selector:
    app.kubernetes.io/name: cilium-network-driver
    app.kubernetes.io/instance: "network-driver"
    app.kubernetes.io/component: operator
  ports:
  - name: webhook
    port: 443
    targetPort: 9443
---
apiVersion: apps/v1
kind: DaemonSet
metadata:
  name: cilium-network-driver
  namespace: "kube-system"
  labels:
    app.kubernetes.io/name: cilium-network-driver
    app.kubernetes.io/instance: "network-driver"
    app.kubernetes.io/part-of: cilium-network-driver
    app.kubernetes.io/version: "0.14.0-dev"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: cilium-network-driver-0.14.0-dev
    app.kubernetes.io/component: agent
spec:
  selector:
    matchLabels:
      app.kubernetes.io/name: cilium-network-driver
      app.kubernetes.io/instance: "network-driver"
      app.kubernetes.io/component: agent
  updateStrategy:
    rollingUpdate:
      maxSurge: 0
      maxUnavailable: 1
    type: RollingUpdate
  template:
    metadata:
      labels:
        app.kubernetes.io/name: cilium-network-driver
        app.kubernetes.io/instance: "network-driver"
        app.kubernetes.io/component: agent
        example.com/team: net
      annotations:
        kubectl.kubernetes.io/default-container: cilium-agent
        # The agent reads its flags only at startup, so a change must replace the pods.
        checksum/config: 21271d52ef15fa88a5e3ee69f96f7c048b2a1ad0d2da47b10614400bccbaf1ea
        example.com/note: agent
    spec:
      serviceAccountName: "cilium-network-driver"
      # The token is mounted explicitly below, so that the init containers do not get it.
      automountServiceAccountToken: false
      # The devices start in the host network namespace and return to it.
      hostNetwork: true
      # The agent reaches unnamed network namespaces through /proc/<pid>/ns/net.
      hostPID: true
      priorityClassName: "system-node-critical"
      terminationGracePeriodSeconds: 30
      imagePullSecrets:
        - name: mirror
      nodeSelector:
        kubernetes.io/os: linux
      affinity:
        nodeAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            nodeSelectorTerms:
            - matchExpressions:
              - key: example.com/sriov
                operator: Exists
      tolerations:
        - operator: Exists
      securityContext:
        # Root owns sysfs, kubelet's directories and the runtime's socket, and the agent has no capability that
        # bypasses file permissions.
        runAsUser: 0
        runAsGroup: 0
        seccompProfile:
          type: RuntimeDefault
        appArmorProfile:
          type: Unconfined
        seLinuxOptions:
          level: s0
          type: spc_t
      initContainers:
      - name: install-gate-hook
        image: "mirror.example.com/team/cilium/network-driver-agent:v1.2.3"
        imagePullPolicy: Always
        command: [/usr/bin/install-cni]
        terminationMessagePolicy: FallbackToLogsOnError
        securityContext:
          allowPrivilegeEscalation: false
          readOnlyRootFilesystem: true
          capabilities:
            drop: [ALL]
        resources:
          requests:
            cpu: 10m
            memory: 16Mi
        args: [--to=/host/gate-hook, --setting=the Helm value agent.gateHook.hostDir, /usr/bin/networkdriver-hook]
        volumeMounts:
        - name: gate-hook
          mountPath: /host/gate-hook
      - name: install-cni
        image: "mirror.example.com/team/cilium/network-driver-agent:v1.2.3"
        imagePullPolicy: Always
        command: [/usr/bin/install-cni]
        terminationMessagePolicy: FallbackToLogsOnError
        securityContext:
          allowPrivilegeEscalation: false
          readOnlyRootFilesystem: true
          capabilities:
            drop: [ALL]
        resources:
          requests:
            cpu: 10m
            memory: 16Mi
        args: [--to=/host/opt/cni/bin, --setting=the Helm value amdHostDevice.cniBinDir, /usr/bin/amd-host-device]
        volumeMounts:
        - name: cni-bin
          mountPath: /host/opt/cni/bin
      containers:
      - name: cilium-agent
        image: "mirror.example.com/team/cilium/network-driver-agent:v1.2.3"
        imagePullPolicy: Always
        command: [/usr/bin/cilium-agent]
        args: [--config-dir=/etc/cilium-network-driver]
        env:
        - name: K8S_NODE_NAME
          valueFrom:
            fieldRef:
              fieldPath: spec.nodeName
        - name: GOMAXPROCS
          value: "2"
        ports:
        - name: metrics
          containerPort: 9972
          hostPort: 9972
          protocol: TCP
        securityContext:
          privileged: false
          allowPrivilegeEscalation: false
          readOnlyRootFilesystem: true
          capabilities:
            drop: [ALL]
            # NET_ADMIN  to change, move and rename interfaces, and to set the VLANs of VFs
            # NET_BROADCAST to hear of changes in the network namespaces of pods
            # NET_RAW    to announce the addresses that devices get from networks
            # SYS_ADMIN  to enter the network namespaces of pods (setns)
            # SYS_PTRACE to open the namespaces of other users' processes, which also needs hostPID
            add:
              - NET_ADMIN
              - NET_BROADCAST
              - NET_RAW
              - SYS_ADMIN
              - SYS_PTRACE
        # The agent restores its claims at startup, which can take minutes if the API server is slow. This probe waits
        # for a normal start, because kubelet reports each failed probe in a Warning event.
        startupProbe:
          exec:
            command: [/usr/bin/cilium-dbg, status, --liveness, --wait=30s]
          periodSeconds: 3
          timeoutSeconds: 45
          failureThreshold: 10
        # This probe fails when an operation hangs in the kernel and the agent needs a restart.
        livenessProbe:
          exec:
            command: [/usr/bin/cilium-dbg, status, --liveness]
          periodSeconds: 20
          timeoutSeconds: 10
          failureThreshold: 6
        # This probe fails while the node cannot serve claims. Its output gives the reason.
        readinessProbe:
          exec:
            command: [/usr/bin/cilium-dbg, status]
          periodSeconds: 10
          timeoutSeconds: 10
          failureThreshold: 3
        resources:
          limits:
            memory: 256Mi
          requests:
            cpu: 50m
            memory: 80Mi
        volumeMounts:
        - name: kube-api-access
          mountPath: /var/run/secrets/kubernetes.io/serviceaccount
          readOnly: true
        # One file per flag.
        - name: config
          mountPath: /etc/cilium-network-driver
          readOnly: true
        # The agent's sockets for cilium-dbg and the probes.
        - name: run
          mountPath: /var/run/cilium
        # The journal, which outlives the pod but not a reboot. Its path starts with the path of the mount above, so
        # that the runtime mounts it second.
        - name: journal
          mountPath: /var/run/cilium/networkdriver
        # A second copy of the journal, because Cilium's cleanup deletes /run/cilium.
        - name: journal-backup
          mountPath: /run/cilium-network-driver
        # The sockets through which kubelet registers the driver and calls it.
        - name: kubelet-plugins
          mountPath: /data/kubelet/plugins/networkdriver.cilium.io
        - name: kubelet-plugins-1
          mountPath: /data/kubelet/plugins/nics.example.com
        - name: kubelet-registry
          mountPath: /data/kubelet/plugins_registry
        # The runtime's NRI socket. Connecting to a socket works through a read-only mount.
        - name: nri
          mountPath: /run/containerd-nri
          mountPropagation: HostToContainer
          readOnly: true
        # The CDI spec files of claims whose devices are in their pods.
        - name: cdi
          mountPath: /run/cdi
        # The gate hook, at its host path. The agent adds the hook to containers only while the file exists.
        - name: gate-hook
          mountPath: /usr/libexec/nics
          mountPropagation: HostToContainer
          readOnly: true
        # The pods' network namespaces. Mount propagation makes those of later pods visible too.
        - name: netns
          mountPath: /run/netns
          mountPropagation: HostToContainer
          readOnly: true
        # The parts of the host's sysfs for PCI devices and interfaces. The agent writes sriov_numvfs, driver_override,
        # and the drivers' bind and unbind files.
        - name: sys-devices
          mountPath: /host/sys/devices
        - name: sys-bus-pci
          mountPath: /host/sys/bus/pci
        - name: sys-class-net
          mountPath: /host/sys/class/net
          readOnly: true
        # The sysctls of the network namespace that the writing thread is in. The agent needs them for settings such as
        # accept_ra, which netlink cannot set.
        - name: proc-sys-net
          mountPath: /host/proc/sys/net
        # The files that keep network managers off the driver's interfaces, and the managers' state of each interface.
        - name: udev-rules
          mountPath: /host/run/udev/rules.d
        - name: networkd-config
          mountPath: /host/run/systemd/network
        - name: networkd-links
          mountPath: /host/run/systemd/netif/links
          readOnly: true
        - name: networkmanager-devices
          mountPath: /host/run/NetworkManager/devices
          readOnly: true
      volumes:
      - name: kube-api-access
        projected:
          sources:
          - serviceAccountToken:
              path: token
              expirationSeconds: 3607
          - configMap:
              name: kube-root-ca.crt
              items:
              - key: ca.crt
                path: ca.crt
          - downwardAPI:
              items:
              - path: namespace
                fieldRef:
                  apiVersion: v1
                  fieldPath: metadata.namespace
      - name: config
        configMap:
          name: cilium-network-driver-config
      - name: run
        emptyDir:
          medium: Memory
          sizeLimit: 1Mi
      - name: journal
        hostPath:
          path: /run/cilium/networkdriver
          type: DirectoryOrCreate
      - name: journal-backup
        hostPath:
          path: /run/cilium-network-driver
          type: DirectoryOrCreate
      - name: kubelet-plugins
        hostPath:
          path: /data/kubelet/plugins/networkdriver.cilium.io
          type: DirectoryOrCreate
      - name: kubelet-plugins-1
        hostPath:
          path: /data/kubelet/plugins/nics.example.com
          type: DirectoryOrCreate
      - name: kubelet-registry
        hostPath:
          path: /data/kubelet/plugins_registry
          type: Directory
      - name: nri
        hostPath:
          path: /run/containerd-nri
          type: DirectoryOrCreate
      - name: cdi
        hostPath:
          path: /run/cdi
          type: DirectoryOrCreate
      - name: gate-hook
        hostPath:
          path: /usr/libexec/nics
          type: DirectoryOrCreate
      - name: netns
        hostPath:
          path: /run/netns
          type: DirectoryOrCreate
      - name: sys-devices
        hostPath:
          path: /sys/devices
          type: Directory
      - name: sys-bus-pci
        hostPath:
          path: /sys/bus/pci
          type: Directory
      - name: sys-class-net
        hostPath:
          path: /sys/class/net
          type: Directory
      - name: proc-sys-net
        hostPath:
          path: /proc/sys/net
          type: Directory
      - name: udev-rules
        hostPath:
          path: /run/udev/rules.d
          type: DirectoryOrCreate
      - name: networkd-config
        hostPath:
          path: /run/systemd/network
          type: DirectoryOrCreate
      - name: networkd-links
        hostPath:
          path: /run/systemd/netif/links
          type: DirectoryOrCreate
      - name: networkmanager-devices
        hostPath:
          path: /run/NetworkManager/devices
          type: DirectoryOrCreate
      - name: cni-bin
        hostPath:
          path: /usr/libexec/cni
          type: DirectoryOrCreate
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: cilium-network-driver-operator
  namespace: "kube-system"
  labels:
    app.kubernetes.io/name: cilium-network-driver
    app.kubernetes.io/instance: "network-driver"
    app.kubernetes.io/part-of: cilium-network-driver
    app.kubernetes.io/version: "0.14.0-dev"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: cilium-network-driver-0.14.0-dev
    app.kubernetes.io/component: operator
spec:
  replicas: 3
  selector:
    matchLabels:
      app.kubernetes.io/name: cilium-network-driver
      app.kubernetes.io/instance: "network-driver"
      app.kubernetes.io/component: operator
  strategy:
    rollingUpdate:
      maxSurge: 25%
      maxUnavailable: 50%
    type: RollingUpdate
  template:
    metadata:
      labels:
        app.kubernetes.io/name: cilium-network-driver
        app.kubernetes.io/instance: "network-driver"
        app.kubernetes.io/component: operator
        example.com/team: net
      annotations:
        kubectl.kubernetes.io/default-container: cilium-operator
        checksum/config: cf888430b454c305b82189b1ff3338bd453cb233b12e82caa866ce44eb90eddd
        example.com/note: operator
    spec:
      serviceAccountName: "cilium-network-driver-operator"
      automountServiceAccountToken: false
      priorityClassName: "system-cluster-critical"
      imagePullSecrets:
        - name: mirror
      nodeSelector:
        kubernetes.io/os: linux
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
          - labelSelector:
              matchLabels:
                app.kubernetes.io/component: operator
            topologyKey: kubernetes.io/hostname
      tolerations:
        - effect: NoSchedule
          key: node-role.kubernetes.io/control-plane
          operator: Exists
        - effect: NoSchedule
          key: node.kubernetes.io/not-ready
          operator: Exists
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        seccompProfile:
          type: RuntimeDefault
      containers:
      - name: cilium-operator
        image: "mirror.example.com/team/cilium/network-driver-operator:v1.2.3"
        imagePullPolicy: Always
        command: [/usr/bin/cilium-operator]
        args: [--config-dir=/etc/cilium-network-driver]
        env:
        - name: GOMAXPROCS
          value: "1"
        ports:
        - name: health
          containerPort: 9234
          protocol: TCP
        - name: metrics
          containerPort: 9963
          protocol: TCP
        securityContext:
          allowPrivilegeEscalation: false
          readOnlyRootFilesystem: true
          capabilities:
            drop: [ALL]
        startupProbe:
          httpGet:
            path: /healthz
            port: health
          periodSeconds: 2
          timeoutSeconds: 5
          failureThreshold: 60
        livenessProbe:
          httpGet:
            path: /healthz
            port: health
          periodSeconds: 20
          timeoutSeconds: 10
          failureThreshold: 6
        readinessProbe:
          httpGet:
            path: /readyz
            port: health
          periodSeconds: 10
          timeoutSeconds: 10
          failureThreshold: 3
        resources:
          requests:
            cpu: 20m
            memory: 128Mi
        volumeMounts:
        - name: kube-api-access
          mountPath: /var/run/secrets/kubernetes.io/serviceaccount
          readOnly: true
        # One file per flag.
        - name: config
          mountPath: /etc/cilium-network-driver
          readOnly: true
        # The operator's sockets for cilium-dbg.
        - name: run
          mountPath: /var/run/cilium
      volumes:
      - name: kube-api-access
        projected:
          sources:
          - serviceAccountToken:
              path: token
              expirationSeconds: 3607
          - configMap:
              name: kube-root-ca.crt
              items:
              - key: ca.crt
                path: ca.crt
          - downwardAPI:
              items:
              - path: namespace
                fieldRef:
                  apiVersion: v1
                  fieldPath: metadata.namespace
      - name: config
        configMap:
          name: cilium-network-driver-operator-config
      - name: run
        emptyDir:
          medium: Memory
          sizeLimit: 1Mi
---
# The operator sets the CA bundle, and a secret path in the webhooks that have none.
apiVersion: admissionregistration.k8s.io/v1
kind: MutatingWebhookConfiguration
metadata:
  name: cilium-network-driver-multus
  labels:
    app.kubernetes.io/name: cilium-network-driver
    app.kubernetes.io/instance: "network-driver"
    app.kubernetes.io/part-of: cilium-network-driver
    app.kubernetes.io/version: "0.14.0-dev"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: cilium-network-driver-0.14.0-dev
    app.kubernetes.io/component: operator
webhooks:
- name: multus-claims.networkdriver.cilium.io
  admissionReviewVersions: [v1]
  sideEffects: NoneOnDryRun
  # The error of a failed call would show the secret path to the pod's author. The next webhook refuses such a pod.
  failurePolicy: Ignore
  matchConditions:
  # Multus also ignores the annotations of a pod on the host network. A pod that has the webhook's claims without the
  # annotation is a copy of another pod, and must lose them.
  - name: has-networks
    expression: >-
      !object.spec.?hostNetwork.orValue(false) &&
        ['k8s.v1.cni.cncf.io/networks', 'v1.multus-cni.io/default-network'].exists(key,
          object.metadata.?annotations[?key].orValue('').trim() != '') ||
      object.spec.?resourceClaims.orValue([]).exists(entry, entry.name.matches('^multus-net[0-9]+$') &&
        entry.?resourceClaimTemplateName.orValue('').matches('^multus-[0-9a-f]{16}$'))
  # A static pod cannot have claims, and its mirror pod would be refused for them.
  - name: is-no-mirror-pod
    expression: "!('kubernetes.io/config.mirror' in object.metadata.?annotations.orValue({}))"
  # Sidecars that other webhooks add must list the claims too.
  reinvocationPolicy: IfNeeded
  rules:
  - apiGroups: [""]
    apiVersions: [v1]
    operations: [CREATE]
    resources: [pods]
  clientConfig:
    service:
      name: cilium-network-driver-multus
      namespace: "kube-system"
- name: multus-annotations.networkdriver.cilium.io
  admissionReviewVersions: [v1]
  sideEffects: None
  # A pod must not start without its networks. The conditions keep an outage from affecting any other pod.
  failurePolicy: Fail
  matchConditions:
  - name: has-networks
    expression: >-
      !object.spec.?hostNetwork.orValue(false) &&
        ['k8s.v1.cni.cncf.io/networks', 'v1.multus-cni.io/default-network'].exists(key,
          object.metadata.?annotations[?key].orValue('').trim() != '') ||
      object.spec.?resourceClaims.orValue([]).exists(entry, entry.name.matches('^multus-net[0-9]+$') &&
        entry.?resourceClaimTemplateName.orValue('').matches('^multus-[0-9a-f]{16}$'))
  # A static pod cannot have claims, and its mirror pod would be refused for them.
  - name: is-no-mirror-pod
    expression: "!('kubernetes.io/config.mirror' in object.metadata.?annotations.orValue({}))"
  reinvocationPolicy: IfNeeded
  rules:
  - apiGroups: [""]
    apiVersions: [v1]
    operations: [CREATE]
    resources: [pods]
  clientConfig:
    service:
      name: cilium-network-driver-multus
      namespace: "kube-system"
      path: /pods
# Applying a pod's manifest again would restore the fields that the first webhook has changed. This
# webhook also keeps the record of a pod's admitted networks.
- name: multus-updates.networkdriver.cilium.io
  admissionReviewVersions: [v1]
  sideEffects: None
  failurePolicy: Ignore
  timeoutSeconds: 3
  objectSelector:
    matchLabels: {networkdriver.cilium.io/multus-annotation: "true"}
  matchConditions:
  - name: changes-spec-or-networks
    expression: >-
      object.spec != oldObject.spec ||
      ['k8s.v1.cni.cncf.io/networks', 'networkdriver.cilium.io/admitted-networks'].exists(key,
        object.metadata.?annotations[?key] != oldObject.metadata.?annotations[?key])
  rules:
  - apiGroups: [""]
    apiVersions: [v1]
    operations: [UPDATE]
    resources: [pods]
  clientConfig:
    service:
      name: cilium-network-driver-multus
      namespace: "kube-system"
---
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata:
  name: cilium-network-driver-agent
  namespace: "kube-system"
  labels:
    app.kubernetes.io/name: cilium-network-driver
    app.kubernetes.io/instance: "network-driver"
    app.kubernetes.io/part-of: cilium-network-driver
    app.kubernetes.io/version: "0.14.0-dev"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: cilium-network-driver-0.14.0-dev
    app.kubernetes.io/component: agent
    release: prometheus
spec:
  selector:
    matchLabels:
      app.kubernetes.io/name: cilium-network-driver
      app.kubernetes.io/instance: "network-driver"
      app.kubernetes.io/component: agent
  podMetricsEndpoints:
  - port: metrics
    interval: 1m
    honorLabels: true # keep the namespace and pod labels of the pod that has the device
    relabelings:
    - sourceLabels: [__meta_kubernetes_pod_node_name]
      targetLabel: node
---
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata:
  name: cilium-network-driver-operator
  namespace: "kube-system"
  labels:
    app.kubernetes.io/name: cilium-network-driver
    app.kubernetes.io/instance: "network-driver"
    app.kubernetes.io/part-of: cilium-network-driver
    app.kubernetes.io/version: "0.14.0-dev"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: cilium-network-driver-0.14.0-dev
    app.kubernetes.io/component: operator
    release: prometheus
spec:
  selector:
    matchLabels:
      app.kubernetes.io/name: cilium-network-driver
      app.kubernetes.io/instance: "network-driver"
      app.kubernetes.io/component: operator
  podMetricsEndpoints:
  - port: metrics
    interval: 1m
    honorLabels: true # keep the namespace and pod labels of the pod that has the device
    relabelings:
    - sourceLabels: [__meta_kubernetes_pod_node_name]
      targetLabel: node
---
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: cilium-network-driver
  namespace: "kube-system"
  labels:
    app.kubernetes.io/name: cilium-network-driver
    app.kubernetes.io/instance: "network-driver"
    app.kubernetes.io/part-of: cilium-network-driver
    app.kubernetes.io/version: "0.14.0-dev"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: cilium-network-driver-0.14.0-dev
    release: prometheus
spec:
  groups:
  - name: cilium-network-driver
    rules:
    - alert: NetworkDriverNoAgents
      annotations:
        runbook: Documentation/troubleshooting/alerts.md#networkdrivernoagents
        summary: No agent reports metrics; if the agents are down, pods with claims do
          not start.
      expr: absent(cilium_networkdriver_registered)
      for: 5m
      labels:
        severity: critical
    - alert: NetworkDriverAgentDown
      annotations:
        runbook: Documentation/troubleshooting/alerts.md#networkdriveragentdown
        summary: The agent on {{ $labels.node }} is down; pods with claims do not start
          there.
      expr: group by (node) (cilium_networkdriver_operator_agent_gone == 1 or (up{job=~".*cilium-network-driver-agent.*"}
        == 0 unless on (job, instance) last_over_time(cilium_networkdriver_awaiting_config[1d])
        == 1))
      for: 10m
      labels:
        severity: critical
    - alert: NetworkDriverNetworkDown
      annotations:
        runbook: Documentation/troubleshooting/alerts.md#networkdrivernetworkdown
        summary: No node serves the network {{ $labels.network }}; its new pods do not
          start.
      expr: max by (network) (cilium_networkdriver_operator_network_down) == 1
      for: 5m
      labels:
        severity: critical
    - alert: NetworkDriverPodsCutOff
      annotations:
        runbook: Documentation/troubleshooting/alerts.md#networkdriverpodscutoff
        summary: '{{ $value }} running pods lose traffic on a second network: {{ $labels.cause
          }}.'
      expr: sum by (cause) (cilium_networkdriver_unhealthy_pods{tenant_can_cause="false",
        cause=~"GatewaySilent|LinkMissing|DriverGone|PFDown|NoCarrier|LeaseLost|VLANFiltered|BridgeFiltered|WrongParent|MTUTooSmall"})
        > 0
      for: 5m
      labels:
        severity: critical
    - alert: NetworkDriverPodsUnhealthy
      annotations:
        runbook: Documentation/troubleshooting/alerts.md#networkdriverpodsunhealthy
        summary: '{{ $value }} running pods report {{ $labels.cause }}, which their tenants
          may have caused.'
      expr: sum by (cause) (cilium_networkdriver_unhealthy_pods{tenant_can_cause="true"})
        > 0
      for: 5m
      labels:
        severity: warning
    - alert: NetworkDriverServiceAddressUnready
      annotations:
        runbook: Documentation/troubleshooting/alerts.md#networkdriverserviceaddressunready
        summary: '{{ $value }} Services have an address that no ready pod holds.'
      expr: sum(max by (holder) (cilium_networkdriver_operator_service_addresses{holder!="ready"}))
        > 0
      for: 2m
      labels:
        severity: warning
    - alert: NetworkDriverJournalUnwritable
      annotations:
        runbook: Documentation/troubleshooting/alerts.md#networkdriverjournalunwritable
        summary: The agent on {{ $labels.node }} cannot write its journal; pods with claims
          do not start there.
      expr: cilium_networkdriver_journal_unwritable == 1
      for: 5m
      labels:
        severity: critical
    - alert: NetworkDriverDeviceFailed
      annotations:
        runbook: Documentation/troubleshooting/alerts.md#networkdriverdevicefailed
        summary: '{{ $value }} prepared devices on {{ $labels.node }} could not be attached
          or released.'
      expr: sum by (node) (cilium_networkdriver_failed_devices) > 0
      for: 5m
      labels:
        severity: warning
    - alert: NetworkDriverDeviceQuarantined
      annotations:
        runbook: Documentation/troubleshooting/alerts.md#networkdriverdevicequarantined
        summary: '{{ $value }} devices on {{ $labels.node }} are not published, because
          their state is unknown.'
      expr: cilium_networkdriver_quarantined_devices > 0
      for: 5m
      labels:
        severity: warning
    - alert: NetworkDriverDeviceUnhealthy
      annotations:
        runbook: Documentation/troubleshooting/alerts.md#networkdriverdeviceunhealthy
        summary: '{{ $value }} devices on {{ $labels.node }} are unhealthy: {{ $labels.cause
          }}.'
      expr: sum by (node, cause) (cilium_networkdriver_unhealthy_devices) > 0
      for: 5m
      labels:
        severity: warning
    - alert: NetworkDriverPublicationStale
      annotations:
        runbook: Documentation/troubleshooting/alerts.md#networkdriverpublicationstale
        summary: The ResourceSlices of {{ $labels.node }} cannot be updated, so the scheduler
          uses stale data.
      expr: cilium_networkdriver_publication_failing == 1
      for: 5m
      labels:
        severity: warning
    - alert: NetworkDriverNotRegistered
      annotations:
        runbook: Documentation/troubleshooting/alerts.md#networkdrivernotregistered
        summary: The agent on {{ $labels.node }} is not registered with kubelet; pods
          with claims do not start.
      expr: cilium_networkdriver_registered == 0 unless cilium_networkdriver_awaiting_config
        == 1
      for: 5m
      labels:
        severity: critical
    - alert: NetworkDriverRuntimeAway
      annotations:
        runbook: Documentation/troubleshooting/alerts.md#networkdriverruntimeaway
        summary: The agent on {{ $labels.node }} has no connection to the container runtime;
          pods with claims do not start.
      expr: cilium_networkdriver_nri_connected == 0 unless cilium_networkdriver_awaiting_config
        == 1
      for: 5m
      labels:
        severity: critical
    - alert: NetworkDriverLastConfig
      annotations:
        runbook: Documentation/troubleshooting/alerts.md#networkdriverlastconfig
        summary: The agent on {{ $labels.node }} uses its last saved NodeConfig, because
          the API server has not responded.
      expr: cilium_networkdriver_last_config == 1
      for: 15m
      labels:
        severity: warning
    - alert: NetworkDriverPrepareSlow
      annotations:
        runbook: Documentation/troubleshooting/alerts.md#networkdriverprepareslow
        summary: One in ten claims on {{ $labels.node }} takes more than {{ $value | humanizeDuration
          }} to prepare.
      expr: histogram_quantile(0.9, sum by (node, le) (rate(cilium_networkdriver_claim_operation_duration_seconds_bucket{operation="prepare",stage="none"}[15m])))
        > 10
      for: 15m
      labels:
        severity: warning
    - alert: NetworkDriverPrepareFails
      annotations:
        runbook: Documentation/troubleshooting/alerts.md#networkdriverpreparefails
        summary: Claims on {{ $labels.node }} repeatedly fail to be prepared.
      expr: sum by (node) (increase(cilium_networkdriver_claim_operations_total{operation="prepare",result="error"}[15m]))
        > 3
      for: 15m
      labels:
        severity: warning
    - alert: NetworkDriverPodsWaitForAddresses
      annotations:
        runbook: Documentation/troubleshooting/alerts.md#networkdriverpodswaitforaddresses
        summary: Pods keep waiting for an address, because their network is full or the
          address is taken.
      expr: sum(increase(cilium_networkdriver_claim_operations_total{operation="prepare",result="waiting"}[15m]))
        > 3
      for: 15m
      labels:
        severity: warning
    - alert: NetworkDriverMovesFail
      annotations:
        runbook: Documentation/troubleshooting/alerts.md#networkdrivermovesfail
        summary: Devices on {{ $labels.node }} repeatedly fail to {{ $labels.operation
          }}.
      expr: sum by (node, operation) (increase(cilium_networkdriver_moves_total{result="failure"}[15m]))
        > 3
      for: 15m
      labels:
        severity: warning
    - alert: NetworkDriverPoolConflict
      annotations:
        runbook: Documentation/troubleshooting/alerts.md#networkdriverpoolconflict
        summary: '{{ $value }} devices on {{ $labels.node }} match more than one pool.'
      expr: cilium_networkdriver_pool_conflicts > 0
      for: 15m
      labels:
        severity: warning
    - alert: NetworkDriverPoolFull
      annotations:
        runbook: Documentation/troubleshooting/alerts.md#networkdriverpoolfull
        summary: Pool {{ $labels.pool }} has no free device on any node; new pods stay
          Pending.
      expr: sum by (pool) (cilium_networkdriver_pool_devices{state="free"}) == 0 and sum
        by (pool) (cilium_networkdriver_pool_devices{state="offered"}) > 0
      for: 30m
      labels:
        severity: info
    - alert: NetworkDriverNetworkNearlyFull
      annotations:
        runbook: Documentation/troubleshooting/alerts.md#networkdrivernetworknearlyfull
        summary: Network {{ $labels.network }} has {{ $value | humanizePercentage }} of
          its {{ $labels.family }} addresses left.
      expr: sum by (network, family) (cilium_networkdriver_operator_network_addresses{state="free"})
        / sum by (network, family) (cilium_networkdriver_operator_network_addresses) <
        0.1
      for: 15m
      labels:
        severity: warning
    - alert: NetworkDriverClusterConfigRefused
      annotations:
        runbook: Documentation/troubleshooting/alerts.md#networkdriverclusterconfigrefused
        summary: '{{ $value }} ClusterConfigs are in state {{ $labels.state }}.'
      expr: sum by (state) (cilium_networkdriver_operator_cluster_configs{state!="active"})
        > 0
      for: 15m
      labels:
        severity: warning
    - alert: NetworkDriverNoLeader
      annotations:
        runbook: Documentation/troubleshooting/alerts.md#networkdrivernoleader
        summary: The operator has {{ $value }} leaders instead of one.
      expr: (sum(cilium_networkdriver_operator_leader) or vector(0)) != 1
      for: 5m
      labels:
        severity: warning
    - alert: NetworkDriverAPIRetries
      annotations:
        runbook: Documentation/troubleshooting/alerts.md#networkdriverapiretries
        summary: '{{ $labels.job }} retries {{ $value | humanize }} requests per second,
          because the API server is unavailable or busy.'
      expr: sum by (job) (rate(cilium_networkdriver_api_requests_total{result="retry"}[15m]))
        > 1
      for: 15m
      labels:
        severity: warning
---
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  name: cilium-network-driver-agent
  namespace: "kube-system"
  labels:
    app.kubernetes.io/name: cilium-network-driver
    app.kubernetes.io/instance: "network-driver"
    app.kubernetes.io/part-of: cilium-network-driver
    app.kubernetes.io/version: "0.14.0-dev"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: cilium-network-driver-0.14.0-dev
    app.kubernetes.io/component: agent
    release: prometheus
spec:
  selector:
    matchLabels:
      app.kubernetes.io/name: cilium-network-driver
      app.kubernetes.io/instance: "network-driver"
      app.kubernetes.io/component: agent
  endpoints:
  - port: metrics
    interval: 30s
    honorLabels: true # keep the namespace and pod labels of the pod that has the device
    relabelings:
    - sourceLabels: [__meta_kubernetes_pod_node_name]
      targetLabel: node
---
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  name: cilium-network-driver-operator
  namespace: "kube-system"
  labels:
    app.kubernetes.io/name: cilium-network-driver
    app.kubernetes.io/instance: "network-driver"
    app.kubernetes.io/part-of: cilium-network-driver
    app.kubernetes.io/version: "0.14.0-dev"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: cilium-network-driver-0.14.0-dev
    app.kubernetes.io/component: operator
    release: prometheus
spec:
  selector:
    matchLabels:
      app.kubernetes.io/name: cilium-network-driver
      app.kubernetes.io/instance: "network-driver"
      app.kubernetes.io/component: operator
  endpoints:
  - port: metrics
    interval: 30s
    honorLabels: true # keep the namespace and pod labels of the pod that has the device
    relabelings:
    - sourceLabels: [__meta_kubernetes_pod_node_name]
      targetLabel: node
---
# RBAC cannot distinguish the objects of different nodes. These policies limit an agent's writes to the node that its
# token is bound to, so that a stolen token cannot change the objects of other nodes.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: cilium-network-driver-resourceslices
  labels:
    app.kubernetes.io/name: cilium-network-driver
    app.kubernetes.io/instance: "network-driver"
    app.kubernetes.io/part-of: cilium-network-driver
    app.kubernetes.io/version: "0.14.0-dev"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: cilium-network-driver-0.14.0-dev
    app.kubernetes.io/component: agent
spec:
  failurePolicy: Fail
  matchConstraints:
    resourceRules:
    - apiGroups: [resource.k8s.io]
      apiVersions: ["*"]
      operations: [CREATE, UPDATE, DELETE]
      resources: [resourceslices]
  matchConditions:
  - name: is-agent
    expression: request.userInfo.username == 'system:serviceaccount:kube-system:cilium-network-driver'
  variables:
  - name: node
    expression: request.userInfo.extra[?'authentication.kubernetes.io/node-name'][0].orValue('')
  - name: present
    expression: 'request.operation == "DELETE" ? oldObject : object'
  - name: sliceNode
    expression: variables.present.?spec.?nodeName.orValue('')
  validations:
  - expression: variables.node != ''
    message: the network driver's agent has to use a token that is bound to its node
  - expression: variables.node == '' || variables.sliceNode == variables.node
    messageExpression: '"spec.nodeName: the agent of node " + variables.node + " may not write the ResourceSlice of " + (variables.sliceNode == "" ? "no single node" : "node " + variables.sliceNode)'
  # The scheduler identifies devices by driver, pool and name. A slice in another node's pool would hide its devices.
  - expression: variables.node == '' || request.operation == 'DELETE' || object.spec.pool.name.startsWith(variables.node + '/')
    messageExpression: '"spec.pool.name: the agent of node " + variables.node + " may not write " + object.spec.pool.name + ", for the names of its pools begin with " + variables.node + "/"'
  - expression: variables.present.spec.driver in ['networkdriver.cilium.io', 'nics.example.com']
    messageExpression: '"spec.driver: " + variables.present.spec.driver + " is not among the chart''s driverNames, which are networkdriver.cilium.io, nics.example.com"'
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: cilium-network-driver-nodes
  labels:
    app.kubernetes.io/name: cilium-network-driver
    app.kubernetes.io/instance: "network-driver"
    app.kubernetes.io/part-of: cilium-network-driver
    app.kubernetes.io/version: "0.14.0-dev"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: cilium-network-driver-0.14.0-dev
    app.kubernetes.io/component: agent
spec:
  failurePolicy: Fail
  matchConstraints:
    resourceRules:
    - apiGroups: [cilium.io]
      apiVersions: ["*"]
      operations: [CREATE, UPDATE, DELETE]
      resources:
      - ciliumnetworkdrivernodeconfigs
      - ciliumnetworkdrivernodeconfigs/status
      - ciliumnodes
      - ciliumnodes/status
  matchConditions:
  - name: is-agent
    expression: request.userInfo.username == 'system:serviceaccount:kube-system:cilium-network-driver'
  variables:
  - name: node
    expression: request.userInfo.extra[?'authentication.kubernetes.io/node-name'][0].orValue('')
  - name: present
    expression: 'request.operation == "DELETE" ? oldObject : object'
  validations:
  - expression: variables.node != ''
    message: the network driver's agent has to use a token that is bound to its node
  - expression: variables.node == '' || variables.present.metadata.name == variables.node
    messageExpression: '"metadata.name: the agent of node " + variables.node + " may not write the " + request.kind.kind + " of node " + variables.present.metadata.name'
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: cilium-network-driver-addresses
  labels:
    app.kubernetes.io/name: cilium-network-driver
    app.kubernetes.io/instance: "network-driver"
    app.kubernetes.io/part-of: cilium-network-driver
    app.kubernetes.io/version: "0.14.0-dev"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: cilium-network-driver-0.14.0-dev
    app.kubernetes.io/component: agent
spec:
  failurePolicy: Fail
  matchConstraints:
    resourceRules:
    - apiGroups: [cilium.io]
      apiVersions: ["*"]
      operations: [CREATE, UPDATE, DELETE]
      resources: [ciliumnetworkdriveraddresses, ciliumnetworkdriverguidblocks, ciliumnetworkdriverprefixsets]
  matchConditions:
  - name: is-agent
    expression: request.userInfo.username == 'system:serviceaccount:kube-system:cilium-network-driver'
  variables:
  - name: node
    expression: request.userInfo.extra[?'authentication.kubernetes.io/node-name'][0].orValue('')
  - name: present
    expression: 'request.operation == "DELETE" ? oldObject : object'
  # The nodes that use an address before and after the request. A virtual machine's address has two during a migration.
  - name: before
    expression: >-
      oldObject == null || oldObject.spec.?state.orValue('') == 'Released' ? [] :
      [oldObject.spec.node] + (has(oldObject.spec.secondUser) ? [oldObject.spec.secondUser.node] : [])
  - name: after
    expression: >-
      object == null ? [] : [object.spec.node] + (has(object.spec.secondUser) ? [object.spec.secondUser.node] : [])
  - name: others
    expression: variables.before.filter(n, n != variables.node)
  validations:
  - expression: variables.node != ''
    message: the network driver's agent has to use a token that is bound to its node
  - expression: '[object, oldObject].all(o, o == null || !has(o.spec.service))'
    message: "spec.service: only the operator allocates and releases the address of a Service"
  # An agent may take over a Released address, and add or remove its own node. The CRD keeps the other user unchanged.
  - expression: >-
      variables.node == '' || has(variables.present.spec.service) || variables.after.filter(n, n != variables.node) == variables.others &&
      (variables.node in variables.before + variables.after || variables.present.spec.node == variables.node) &&
      (variables.others.size() == 0 || object.metadata.?labels == oldObject.metadata.?labels &&
      object.metadata.?ownerReferences == oldObject.metadata.?ownerReferences &&
      object.metadata.?finalizers == oldObject.metadata.?finalizers)
    messageExpression: '"spec.node: the agent of node " + variables.node + " may not write " + (request.kind.kind.endsWith("Address") ? "an address" : "the prefixes") + " of node " + variables.present.spec.node'
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: cilium-network-driver-service-addresses
  labels:
    app.kubernetes.io/name: cilium-network-driver
    app.kubernetes.io/instance: "network-driver"
    app.kubernetes.io/part-of: cilium-network-driver
    app.kubernetes.io/version: "0.14.0-dev"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: cilium-network-driver-0.14.0-dev
    app.kubernetes.io/component: agent
spec:
  failurePolicy: Fail
  matchConstraints:
    resourceRules:
    - apiGroups: [cilium.io]
      apiVersions: ["*"]
      operations: [UPDATE]
      resources: [ciliumnetworkdriveraddresses/status]
  matchConditions:
  - name: is-agent
    expression: request.userInfo.username == 'system:serviceaccount:kube-system:cilium-network-driver'
  variables:
  - name: node
    expression: request.userInfo.extra[?'authentication.kubernetes.io/node-name'][0].orValue('')
  - name: present
    expression: 'request.operation == "DELETE" ? oldObject : object'
  - name: before
    expression: oldObject.?status.orValue({})
  - name: after
    expression: object.?status.orValue({})
  - name: holder
    expression: variables.before.?holder.?node.orValue('')
  - name: isHolder
    expression: variables.holder == variables.node
  - name: isStandby
    expression: variables.before.?standby.?node.orValue('') == variables.node
  - name: takes
    expression: variables.isStandby && variables.after.?holder == variables.before.?standby && !has(variables.after.standby)
  # The fields that the request may change. A holder may also remove itself.
  - name: allowed
    expression: >-
      ['formerNodes'] + (variables.isHolder || variables.isStandby ? ['handshake', 'obstacle'] : []) +
      (variables.isHolder ? ['term'] : []) + (variables.isHolder && !has(variables.after.holder) ? ['holder'] : []) +
      (variables.takes ? ['holder', 'standby', 'term', 'leaveReason', 'unreportedMove'] : [])
  validations:
  - expression: variables.node != ''
    message: the network driver's agent has to use a token that is bound to its node
  - expression: >-
      variables.node == '' || [variables.before, variables.after].all(status, status.all(field,
        field in variables.allowed || variables.before[?field] == variables.after[?field]))
    messageExpression: '"status: the agent of node " + variables.node + " may only give a Service''s address up as its holder, or take it as its standby"'
  - expression: >-
      variables.after.?term.orValue(0) >= variables.before.?term.orValue(0) + (variables.takes ? 1 : 0)
    message: "status.term: must grow with each new holder"
  - expression: >-
      variables.node == '' ||
      variables.before.?formerNodes.orValue([]).all(n, n == variables.node || n in variables.after.?formerNodes.orValue([])) &&
      variables.after.?formerNodes.orValue([]).all(n,
        n in variables.before.?formerNodes.orValue([]) || variables.takes && n == variables.holder)
    messageExpression: '"status.formerNodes: the agent of node " + variables.node + " may only remove its own node, or add that of the holder which it replaces"'
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: cilium-network-driver-resourceclaims
  labels:
    app.kubernetes.io/name: cilium-network-driver
    app.kubernetes.io/instance: "network-driver"
    app.kubernetes.io/part-of: cilium-network-driver
    app.kubernetes.io/version: "0.14.0-dev"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: cilium-network-driver-0.14.0-dev
    app.kubernetes.io/component: agent
spec:
  failurePolicy: Fail
  matchConstraints:
    resourceRules:
    - apiGroups: [resource.k8s.io]
      apiVersions: ["*"]
      operations: [UPDATE]
      resources: [resourceclaims, resourceclaims/status]
  matchConditions:
  - name: is-agent
    expression: request.userInfo.username == 'system:serviceaccount:kube-system:cilium-network-driver'
  variables:
  - name: node
    expression: request.userInfo.extra[?'authentication.kubernetes.io/node-name'][0].orValue('')
  - name: present
    expression: 'request.operation == "DELETE" ? oldObject : object'
  - name: oldDevices
    expression: oldObject.?status.?devices.orValue([])
  - name: newDevices
    expression: object.?status.?devices.orValue([])
  # The scheduler pins a claim with node-local devices to that node by name.
  - name: allocated
    expression: >-
      oldObject.?status.?allocation.?nodeSelector.?nodeSelectorTerms.orValue([]).size() == 1 &&
      oldObject.status.allocation.nodeSelector.nodeSelectorTerms[0].?matchFields.orValue([]).exists(f,
        f.key == 'metadata.name' && f.operator == 'In' && f.?values.orValue([]) == [variables.node])
  validations:
  - expression: variables.node != ''
    message: the network driver's agent has to use a token that is bound to its node
  # Removing an entry that already disappeared with the allocation changes nothing, so it is allowed.
  - expression: variables.node == '' || variables.allocated || variables.newDevices == variables.oldDevices
    messageExpression: '"status.devices: the claim is not allocated on node " + variables.node + ", whose agent may not write its status"'
  - expression: >-
      object.?spec == oldObject.?spec && object.?status.?allocation == oldObject.?status.?allocation &&
      object.?status.?reservedFor == oldObject.?status.?reservedFor
    message: the network driver's agent may change nothing of a claim but status.devices
  - expression: >-
      variables.newDevices.filter(d, !(d.driver in ['networkdriver.cilium.io', 'nics.example.com'])) ==
      variables.oldDevices.filter(d, !(d.driver in ['networkdriver.cilium.io', 'nics.example.com']))
    message: 'status.devices: the network driver''s agent may change entries of these drivers only: networkdriver.cilium.io, nics.example.com'
---
# The operator can name a network as the owner of anything, so this policy checks the content. The newest class gets an
# extended resource, even a GPU's, and a class or a template could hand out the devices of any driver.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: cilium-network-driver-classes
  labels:
    app.kubernetes.io/name: cilium-network-driver
    app.kubernetes.io/instance: "network-driver"
    app.kubernetes.io/part-of: cilium-network-driver
    app.kubernetes.io/version: "0.14.0-dev"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: cilium-network-driver-0.14.0-dev
    app.kubernetes.io/component: operator
spec:
  failurePolicy: Fail
  matchConstraints:
    resourceRules:
    - apiGroups: [resource.k8s.io]
      apiVersions: ["*"]
      operations: [CREATE, UPDATE]
      resources: [deviceclasses, resourceclaimtemplates]
  matchConditions:
  - name: is-operator
    expression: request.userInfo.username == 'system:serviceaccount:kube-system:cilium-network-driver-operator'
  - name: is-of-network
    expression: object.metadata.?ownerReferences.orValue([]).exists(r, r.kind == 'CiliumNetworkDriverNetwork')
  variables:
  - name: isClass
    expression: request.resource.resource == 'deviceclasses'
  - name: network
    expression: object.metadata.ownerReferences.filter(r, r.kind == 'CiliumNetworkDriverNetwork')[0].name
  - name: class
    expression: variables.network + '.networkdriver.cilium.io'
  - name: spec
    expression: dyn(object).spec
  - name: configs
    expression: variables.spec.?config.orValue([])
  - name: selectors
    expression: variables.spec.?selectors.orValue([]).map(s, s.cel.expression)
  validations:
  - expression: >-
      object.metadata.name == (variables.isClass ? variables.class : variables.network)
    message: the network driver's operator may give a class or a template only the name that follows from its network
  - expression: >-
      !variables.isClass || !has(variables.spec.extendedResourceName) ||
        variables.spec.extendedResourceName == 'networkdriver.cilium.io/' + variables.network
    message: the network driver's operator may give a class only the limit of its network
  - expression: >-
      !variables.isClass || variables.configs.size() == 1 && variables.configs.all(c,
        c.opaque.driver in ['networkdriver.cilium.io', 'nics.example.com'] &&
        c.opaque.parameters.?network.orValue('') == variables.network &&
        c.opaque.parameters.all(name, name in ['network', 'podIfName', 'driver', 'rdma', 'clock']))
    message: >-
      the network driver's operator may give a class only the parameters of its network, for a driver in the Helm value
      driverNames
  # Each further term is joined with &&, so it can only narrow the first.
  - expression: >-
      !variables.isClass || variables.selectors.size() == 1 && variables.selectors.all(s,
        ['networkdriver.cilium.io', 'nics.example.com'].exists(d, s.startsWith('device.driver == "' + d + '" &&\n')) &&
        s.matches(r'^device\.driver == "[-.\w]+"( &&\ndevice\.attributes\["[-.\w]+"\]\.(pool in \[("[-.\w]+"(, )?)+\]|\?\w+\.orValue\((false|""|device\.attributes\["[-.\w]+"\]\.\?deviceManager\.orValue\(""\) == "sr-iov")\)( [!=]= "[-\w]+")?))+$'))
    message: the network driver's operator may let a class select only the devices of a driver in the Helm value driverNames
  - expression: >-
      variables.isClass || variables.spec.?metadata.orValue({}).all(field, field == 'creationTimestamp') &&
        variables.spec.spec.?devices.orValue({}).all(field, field == 'requests') &&
        variables.spec.spec.?devices.?requests.orValue([]).all(r, has(r.exactly) &&
          r.exactly.deviceClassName == variables.class && r.exactly.?count.orValue(0) == 1 &&
          r.exactly.all(field, field in ['deviceClassName', 'allocationMode', 'count', 'selectors']))
    message: the network driver's operator may let a template request only single devices of its network's class
---
# Under a foreign CRD, any write would permanently drop the restrictions of a config's pools. The driver's CRDs have a
# default for the field claims, so a pool lacks that field only under a foreign CRD.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: cilium-network-driver-configs
  labels:
    app.kubernetes.io/name: cilium-network-driver
    app.kubernetes.io/instance: "network-driver"
    app.kubernetes.io/part-of: cilium-network-driver
    app.kubernetes.io/version: "0.14.0-dev"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: cilium-network-driver-0.14.0-dev
spec:
  failurePolicy: Fail
  matchConstraints:
    resourceRules:
    - apiGroups: [cilium.io]
      apiVersions: ["*"]
      operations: [CREATE, UPDATE]
      resources:
      - ciliumnetworkdriverclusterconfigs
      - ciliumnetworkdriverclusterconfigs/status
      - ciliumnetworkdrivernodeconfigs
      - ciliumnetworkdrivernodeconfigs/status
  validations:
  - expression: dyn(object).?spec.?pools.or(dyn(object).?spec.?spec.?pools).orValue([]).all(p, has(p.claims))
    message: >-
      the CRD is not the network driver's, so this write would drop the pools' restrictions; repair it with:
      helm upgrade network-driver CHART -n kube-system --reset-then-reuse-values
      --set crds.networkDriver=true --take-ownership --server-side=true --force-conflicts
      (with Helm 3, omit the last two flags)
---
# The scheduler allocates a device before the agent checks the claim, so a refused pod would hold that device. The
# operator writes the networks' selectors into one parameter, because each parameter costs every request CPU time. The
# agent still decides, so whatever this policy does not know passes.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: cilium-network-driver-namespaces
  labels:
    app.kubernetes.io/name: cilium-network-driver
    app.kubernetes.io/instance: "network-driver"
    app.kubernetes.io/part-of: cilium-network-driver
    app.kubernetes.io/version: "0.14.0-dev"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: cilium-network-driver-0.14.0-dev
spec:
  failurePolicy: Ignore
  paramKind: {apiVersion: cilium.io/v2alpha1, kind: CiliumNetworkDriverPeerSet}
  matchConstraints:
    resourceRules:
    - apiGroups: [resource.k8s.io]
      apiVersions: [v1]
      operations: [CREATE]
      resources: [resourceclaims]
    - apiGroups: [""]
      apiVersions: [v1]
      operations: [CREATE]
      resources: [pods]
  variables:
  - name: spec
    expression: dyn(object).spec
  # These are lists of lists of class names. A limit stands for its class.
  - name: classes
    expression: >-
      has(variables.spec.containers) ?
      (variables.spec.containers + variables.spec.?initContainers.orValue([])).map(c, c.?resources.?limits.orValue({})).
        map(limits, limits.filter(name, name.contains('networkdriver.cilium.io') && string(limits[name]) != '0').
        map(name, name.startsWith('networkdriver.cilium.io/') ? name.split('/')[1] + '.networkdriver.cilium.io' :
        name.replace('deviceclass.resource.kubernetes.io/', ''))) :
      variables.spec.?devices.?requests.orValue([]).
        map(r, (has(r.exactly) ? [r.exactly] : r.?firstAvailable.orValue([])).map(one, one.deviceClassName))
  - name: labels
    expression: namespaceObject.metadata.?labels.orValue({})
  # The annotation CLASS/namespaces has terms of the form KEY:OPERATOR:VALUES, separated by spaces.
  - name: refused
    expression: >-
      variables.classes.map(classes, classes.filter(class,
        params.metadata.?annotations[?(class + '/namespaces')].orValue('').split(' ').exists(term, term != '' &&
        [term.split(':')].exists(t, (t[1] in ['In', 'Exists']) != (t[0] in variables.labels &&
        (t[1] in ['Exists', 'DoesNotExist'] || variables.labels[t[0]] in t[2].split(','))))))).
        filter(classes, size(classes) > 0)
  validations:
  - expression: size(variables.refused) == 0
    reason: Forbidden
    messageExpression: >-
      'as far as the operator has seen, namespace ' + namespaceObject.metadata.name + ' may not join network ' +
      variables.refused[0][0].split('.')[0] + '; if it has just been admitted, try again; otherwise request another ' +
      'network, or ask an administrator to let its namespaceSelector select this namespace'
---
# Running pods keep their settings and stay ready, so nothing else shows that a change has split their network.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: cilium-network-driver-network-changes
  labels:
    app.kubernetes.io/name: cilium-network-driver
    app.kubernetes.io/instance: "network-driver"
    app.kubernetes.io/part-of: cilium-network-driver
    app.kubernetes.io/version: "0.14.0-dev"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: cilium-network-driver-0.14.0-dev
spec:
  failurePolicy: Ignore
  matchConstraints:
    resourceRules:
    - apiGroups: [cilium.io]
      apiVersions: [v2alpha1]
      operations: [UPDATE]
      resources: [ciliumnetworkdrivernetworks]
  matchConditions:
  # The status counts only the pods that have an address from a subnet.
  - name: may-be-in-use
    expression: >-
      oldObject.?status.?claims.orValue(0) > 0 || oldObject.?status.?usedAddresses.orValue(0) > 0 ||
      size(oldObject.spec.?subnets.orValue([])) == 0
  variables:
  - name: old
    expression: dyn(oldObject.spec)
  - name: next
    expression: dyn(object.spec)
  - name: devices
    expression: >-
      [variables.old, variables.next].map(s, !has(s.device) ? '' :
      (['macvlan', 'ipvlan', 'bridge', 'sriov', 'nic'].filter(kind, s.device[?kind].hasValue()).
      map(kind, kind + ' ' + s.device[kind].?ifName.orValue('')) + ['macvlan default'])[0])
  - name: changed
    expression: >-
      (variables.old.?vlan.orValue(0) == variables.next.?vlan.orValue(0) &&
      variables.old.?vlanProtocol.orValue('802.1Q') == variables.next.?vlanProtocol.orValue('802.1Q') ? [] : ['VLAN']) +
      (variables.old.?rails.orValue([]).all(a, variables.next.?rails.orValue([]).exists(b, a.pool == b.pool &&
      a.?vlan.orValue(0) == b.?vlan.orValue(0))) ? [] : ['rail']) +
      (variables.old.?mtu.orValue(0) == variables.next.?mtu.orValue(0) ? [] : ['MTU']) +
      (variables.old.?subnets.orValue([]).all(a, variables.next.?subnets.orValue([]).exists(b, a.cidr == b.cidr)) ?
      [] : ['subnet']) +
      (variables.old.?pools.orValue([]).all(p, p in variables.next.?pools.orValue([])) ? [] : ['pool']) +
      (variables.devices[0] in ['', variables.devices[1]] ? [] : ['device'])
  validations:
  - expression: size(variables.changed) == 0
    messageExpression: >-
      'this is only a warning, and the change is accepted: any running pods keep their ' +
      variables.changed.join(' and ') + ', so they may not reach new pods; ' +
      '"kubectl ndev describe ' + object.metadata.name + ' -A" lists them, and says which could not start again'
---
# A deletion must not be blocked, because a GitOps tool prunes a network together with its pods.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: cilium-network-driver-network-deletions
  labels:
    app.kubernetes.io/name: cilium-network-driver
    app.kubernetes.io/instance: "network-driver"
    app.kubernetes.io/part-of: cilium-network-driver
    app.kubernetes.io/version: "0.14.0-dev"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: cilium-network-driver-0.14.0-dev
spec:
  failurePolicy: Ignore
  matchConstraints:
    resourceRules:
    - apiGroups: [cilium.io]
      apiVersions: [v2alpha1]
      operations: [DELETE]
      resources: [ciliumnetworkdrivernetworks]
  validations:
  # The status counts only the pods that have an address from a subnet.
  - expression: oldObject.?status.?claims.orValue(0) == 0 && size(oldObject.spec.?subnets.orValue([])) > 0
    messageExpression: >-
      'this is only a warning, and the network is deleted: any running pods keep their devices, but cannot start ' +
      'again until you create the network ' + oldObject.metadata.name + ' again; "kubectl ndev status" names them'
---
# RBAC grants the operator these resources in all namespaces. This policy limits it to the objects with its labels, and
# to the classes and templates that a network owns.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: cilium-network-driver-operator
  labels:
    app.kubernetes.io/name: cilium-network-driver
    app.kubernetes.io/instance: "network-driver"
    app.kubernetes.io/part-of: cilium-network-driver
    app.kubernetes.io/version: "0.14.0-dev"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: cilium-network-driver-0.14.0-dev
    app.kubernetes.io/component: operator
spec:
  failurePolicy: Fail
  matchConstraints:
    resourceRules:
    - apiGroups: ["", discovery.k8s.io, resource.k8s.io]
      apiVersions: ["*"]
      operations: [CREATE, UPDATE, DELETE]
      resources:
      - deviceclasses
      - endpointslices
      - pods
      - pods/status
      - resourceclaims
      - resourceclaims/status
      - resourceclaimtemplates
  matchConditions:
  - name: is-operator
    expression: request.userInfo.username == 'system:serviceaccount:kube-system:cilium-network-driver-operator'
  variables:
  - name: resource
    expression: request.resource.resource
  - name: states
    expression: '[object, oldObject].filter(o, o != null)'
  validations:
  - expression: >-
      variables.resource != 'endpointslices' || variables.states.all(o,
        o.metadata.?labels[?'endpointslice.kubernetes.io/managed-by'].orValue('') == 'networkdriver.cilium.io')
    message: the network driver's operator may write only the EndpointSlices that it manages
  # kube-proxy ignores slices with this label.
  - expression: >-
      variables.resource != 'endpointslices' || object == null ||
        object.metadata.?labels[?'service.kubernetes.io/headless'].hasValue()
    message: the network driver's operator may write only the EndpointSlices of headless Services
  - expression: >-
      variables.resource == 'endpointslices' || variables.states.all(o,
        variables.resource != 'deviceclasses' &&
          o.metadata.?labels[?'networkdriver.cilium.io/multus-annotation'].hasValue() ||
        variables.resource == 'resourceclaimtemplates' &&
          o.metadata.?annotations[?'networkdriver.cilium.io/nad-digest'].hasValue() ||
        variables.resource in ['deviceclasses', 'resourceclaimtemplates'] &&
          o.metadata.?ownerReferences.orValue([]).exists(r, r.kind == 'CiliumNetworkDriverNetwork'))
    message: the network driver's operator may write only the pods, claims, templates and classes that it manages
  - expression: >-
      variables.resource != 'pods' || object == null || object.metadata.?labels == oldObject.metadata.?labels &&
        object.metadata.?finalizers == oldObject.metadata.?finalizers &&
        variables.states.all(o, o.metadata.?annotations.orValue({}).all(k,
          k in ['k8s.v1.cni.cncf.io/network-status', 'networkdriver.cilium.io/allocated'] ||
          object.metadata.?annotations[?k] == oldObject.metadata.?annotations[?k])) &&
        variables.states.all(o, o.status.all(k, k == 'conditions' || object.status[?k] == oldObject.status[?k])) &&
        object.status.?conditions.orValue([]).filter(c, !c.type.startsWith('networkdriver.cilium.io/')) ==
          oldObject.status.?conditions.orValue([]).filter(c, !c.type.startsWith('networkdriver.cilium.io/'))
    message: the network driver's operator may change only its own annotations and conditions of a pod
---
# What the agent would refuse when it prepares a claim is refused here when somebody writes it, with the same words.
# What only the agent sees: a field given twice, the content of cni, a VLAN for a device that has none, and what class,
# claim and network say together.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: cilium-network-driver-parameters
  labels:
    app.kubernetes.io/name: cilium-network-driver
    app.kubernetes.io/instance: "network-driver"
    app.kubernetes.io/part-of: cilium-network-driver
    app.kubernetes.io/version: "0.14.0-dev"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: cilium-network-driver-0.14.0-dev
spec:
  failurePolicy: Fail
  matchConstraints:
    resourceRules:
    - apiGroups: [resource.k8s.io]
      apiVersions: ["*"]
      operations: [CREATE, UPDATE]
      resources: [resourceclaims, resourceclaimtemplates, deviceclasses]
  matchConditions:
  # Objects from before the policy can still be labelled, and lose their finalizers.
  - name: is-new
    expression: request.operation == 'CREATE' || object.spec != oldObject.spec
  # A variable whose name starts with "bad" is the first problem of its kind, or ''.
  variables:
  - name: classOnly
    expression: >-
      {"clock":true}
  - name: examples
    expression: >-
      {"bond":"{mode: ActiveBackup}","bridgePort":"{isolated: true}","cni":"{plugin: macvlan}","interfaceSysctlIPv4":"{arp_filter: 1}","interfaceSysctlIPv6":"{accept_ra: 0}"}
  - name: limits
    expression: >-
      {"addresses":{"max":16,"min":1},"mtu":{"max":65535,"min":68},"routes":{"max":64,"min":1},"vlan":{"max":4094,"min":0}}
  - name: sysctls
    expression: >-
      {"interfaceSysctlIPv4":["accept_local","accept_redirects","accept_source_route","arp_accept","arp_announce","arp_filter","arp_ignore","arp_notify","drop_gratuitous_arp","force_igmp_version","forwarding","ignore_routes_with_linkdown","promote_secondaries","proxy_arp","route_localnet","rp_filter","secure_redirects","send_redirects","src_valid_mark"],"interfaceSysctlIPv6":["accept_dad","accept_ra","accept_ra_defrtr","accept_ra_pinfo","accept_ra_rt_info_max_plen","accept_ra_rt_info_min_plen","accept_ra_rtr_pref","accept_redirects","accept_source_route","addr_gen_mode","autoconf","dad_transmits","disable_ipv6","forwarding","hop_limit","ignore_routes_with_linkdown","keep_addr_on_down","ndisc_notify","proxy_ndp","router_solicitations","use_tempaddr"]}
  - name: types
    expression: >-
      {"addresses":"list","bond":"object","bridgePort":"object","clock":"string","cni":"object","driver":"string","interfaceSysctlIPv4":"object","interfaceSysctlIPv6":"object","ipv4Addr":"string","ipv6Addr":"string","keepAddresses":"bool","mac":"string","mtu":"integer","network":"string","podIfName":"string","rdma":"bool","rdmaEnv":"bool","routes":"list","vhost":"bool","vlan":"integer"}
  - name: isClass
    expression: request.resource.resource == 'deviceclasses'
  - name: devices
    expression: >-
      variables.isClass ? object.?spec.orValue({}) :
      request.resource.resource == 'resourceclaims' ? object.?spec.?devices.orValue({}) :
      object.?spec.?spec.?devices.orValue({})
  - name: configs
    expression: >-
      variables.devices.?config.orValue([]).filter(c,
        has(c.opaque) && c.opaque.driver in ['networkdriver.cilium.io', 'nics.example.com'])
  - name: objects
    expression: variables.configs.map(c, c.opaque.parameters).filter(p, type(p) == map)

  # Names, types and limits.
  - name: unknown
    expression: variables.objects.filter(p, p.exists(k, !(k in variables.types)))
  - name: badField
    expression: >-
      variables.objects.size() < variables.configs.size() ? 'parameters must be a JSON object' :
      variables.unknown.size() == 0 ? '' :
      ['ipPool', 'ip-pool', 'networkConfig'].map(k, k in variables.unknown[0],
        k + ': is not supported; create a CiliumNetworkDriverNetwork and name it in network')[?0].orValue(
        variables.unknown[0].filter(k, !(k in ["addresses","bond","bridgePort","clock","cni","driver","interfaceSysctlIPv4","interfaceSysctlIPv6","ipv4Addr","ipv6Addr","keepAddresses","mac","mtu","network","podIfName","rdma","rdmaEnv","routes","vhost","vlan"])).map(k,
          'unknown field ' + strings.quote(k.size() > 64 ? k.substring(0, 64) : k) +
          ', allowed are addresses, bond, bridgePort, clock, cni, driver, interfaceSysctlIPv4, interfaceSysctlIPv6, ipv4Addr, ipv6Addr, keepAddresses, mac, mtu, network, podIfName, rdma, rdmaEnv, routes, vhost and vlan')[?0].orValue(''))
  - name: badType
    expression: >-
      variables.objects.map(p, ["addresses","bond","bridgePort","clock","cni","driver","interfaceSysctlIPv4","interfaceSysctlIPv6","ipv4Addr","ipv6Addr","keepAddresses","mac","mtu","network","podIfName","rdma","rdmaEnv","routes","vhost","vlan"].map(k, k in p, [p[k]].map(v,
        v == null ? k + ': null is not a value; leave the field out' :
        variables.types[k] == 'object' ?
          (type(v) == map ? '' : k + ': must be an object such as ' + variables.examples[k]) :
        k in variables.limits ? [variables.limits[k]].map(l,
          variables.types[k] == 'list' ? (type(v) == list && v.size() >= l.min && v.size() <= l.max ? '' :
            k + ': must be a list of ' + string(l.min) + ' to ' + string(l.max) + ' ' + k) :
          type(v) != int ? k + ': ' + (type(v) == string ? (v.size() > 62 ? strings.quote(v).substring(0, 64) : strings.quote(v)) : type(v) == list || type(v) == map ? 'the value' : string(v)) + ' is not a whole number from ' + string(l.min) + ' to ' + string(l.max) + (type(v) == string && v.matches('^(0|[1-9][0-9]{0,9}|true|false)$') ? '; remove the quotes and write ' + v : '') :
          v < l.min || v > l.max ? k + ': ' + string(v) + ' is not in ' + string(l.min) + '..' + string(l.max) : '')[0] :
        [type(v) == bool ? 'bool' : type(v) == string ? 'string' :
          type(v) == list ? 'array' : type(v) == map ? 'object' : 'number'].map(t,
          t == variables.types[k] ? '' : k + ': a JSON ' + t + ' is not a ' + variables.types[k] + (type(v) == string && v.matches('^(0|[1-9][0-9]{0,9}|true|false)$') ? '; remove the quotes and write ' + v : ''))[0]
      )[0]).filter(m, m != '')[?0].orValue('')).filter(m, m != '')[?0].orValue('')
  # The checks below can rely on the types.
  - name: parameters
    expression: >-
      variables.badField + variables.badType == '' ? variables.objects : []

  # Single values.
  - name: badName
    expression: >-
      variables.parameters.map(p, has(p.podIfName), p.podIfName).map(v,
        v == '' ? 'must not be empty' :
        bytes(v).size() > 15 ? strings.quote(v.size() > 64 ? v.substring(0, 64) : v) + ' is ' + string(bytes(v).size()) + ' bytes long, at most 15 are allowed' :
        v in ['.', '..'] ? strings.quote(v) + ' is not an interface name' :
        v in ['lo', 'eth0'] ? strings.quote(v) + ' is reserved: every pod has it' :
        v in ['all', 'default'] ?
          strings.quote(v) + " is reserved: it means every interface in the kernel's settings (/proc/sys/net/ipv4/conf)" :
        v.findAll('[^\\p{L}\\p{M}\\p{N}\\p{P}\\p{S}]|[/:%\\x{FFFD}]').map(c,
          strings.quote(v) + " contains '" + c + "', which an interface name must not").filter(m, m != '')[?0].orValue('')
      ).transformList(i, m, m != '', 'podIfName: ' + m)[?0].orValue('')
  - name: badNetwork
    expression: >-
      variables.parameters.map(p, has(p.network), p.network).map(v,
        v.size() > 63 || !v.matches('^[a-z0-9]([-a-z0-9]*[a-z0-9])?$'),
        'network: ' + strings.quote(v.size() > 64 ? v.substring(0, 64) : v) + " is not the name of a network: at most 63 lower case letters, digits and '-', " +
        'beginning and ending with a letter or digit, are allowed').filter(m, m != '')[?0].orValue('')
  - name: badDriver
    expression: >-
      variables.parameters.map(p, has(p.driver), p.driver).map(v, v != 'vfio-pci',
        'driver: ' + strings.quote(v.size() > 64 ? v.substring(0, 64) : v) + ' is not vfio-pci, the only supported driver').filter(m, m != '')[?0].orValue('')
  - name: badClock
    expression: >-
      variables.parameters.exists(p, has(p.clock) && !(p.clock in ['Read', 'Steer'])) ? 'clock: must be Read or Steer' : ''
  - name: badMAC
    expression: >-
      variables.parameters.map(p, has(p.mac), p.mac).map(v,
        v.size() > 17 || !v.matches('^(?i)([0-9a-f]{1,2}(:[0-9a-f]{1,2}){5}|[0-9a-f]{2}(-[0-9a-f]{2}){5})$') &&
          !v.matches('^(?i)([0-9a-f]{4}([.][0-9a-f]{4}){2}|[0-9a-f]{12})$') ?
          strings.quote(v.size() > 64 ? v.substring(0, 64) : v) + ' is not a MAC address such as 02:00:5e:10:00:01' :
        v.matches('^([^:][13579bdfBDF]|[13579bdfBDF]:)') ?
          v + ' is a multicast address; the first byte must be even, such as 02' :
        v.matches('^[0:.-]+$') ? v + ' is all zero; choose another address or leave the field out' : ''
      ).transformList(i, m, m != '', 'mac: ' + m)[?0].orValue('')
  - name: badSysctl
    expression: >-
      variables.parameters.map(p, variables.sysctls.map(f, f in p, p[f].transformList(v, n,
        !(v in variables.sysctls[f]) ?
          'only these sysctls are allowed: ' + variables.sysctls[f].join(', ') + '; remove ' + strings.quote(v.size() > 64 ? v.substring(0, 64) : v) :
        type(n) != string && type(n) != int || !string(n).matches('^(-1|0|[1-9][0-9]{0,2})$') ?
          'a value must be a whole number from -1 to 999; correct ' + v :
        v == 'addr_gen_mode' && !(int(n) in [0, 1, 3]) || v == 'hop_limit' && (int(n) < 1 || int(n) > 255) ?
          'hop_limit must be 1 to 255, and addr_gen_mode 0, 1 or 3' : ''
      ).transformList(i, m, m != '', f + ': ' + m)[?0].orValue('')).filter(m, m != '')[?0].orValue('')).filter(m, m != '')[?0].orValue('')
  - name: badBridgePort
    expression: >-
      variables.parameters.map(p, has(p.bridgePort), p.bridgePort).map(b, [
        b.filter(k, !(k in ["hairpin","isolated","spoofCheck","taggedOnly","trunk"])).map(k,
          'unknown field ' + strings.quote(k.size() > 64 ? k.substring(0, 64) : k) +
          ', allowed are hairpin, isolated, spoofCheck, taggedOnly and trunk')[?0].orValue(''),
        has(b.trunk) && (type(b.trunk) != list || b.trunk.size() < 1 || b.trunk.size() > 128 || b.trunk.exists(v,
          type(v) != int && type(v) != string || !string(v).matches('^[1-9][0-9]{0,3}(-[1-9][0-9]{0,3})?$') ||
          !(string(v).split('-').map(n, int(n)) + [4094]).isSorted())) ?
          'trunk must be a list of 1 to 128 VLANs or ranges within 1-4094, such as [10, 20-30]' :
        b.exists(k, k != 'trunk' && type(b[k]) != bool) ?
          'hairpin, isolated, spoofCheck and taggedOnly must be true or false' :
        b.?taggedOnly.orValue(false) && !has(b.trunk) ? 'taggedOnly needs a trunk' : ''
      ].filter(m, m != '')[?0].orValue('')).transformList(i, m, m != '', 'bridgePort: ' + m)[?0].orValue('')
  - name: badBond
    expression: >-
      variables.parameters.map(p, has(p.bond), [
        p.bond.filter(k, !(k in ["allowSamePF","fixedMAC","mode"])).map(k,
          'unknown field ' + strings.quote(k.size() > 64 ? k.substring(0, 64) : k) +
          ', allowed are allowSamePF, fixedMAC and mode')[?0].orValue(''),
        ['fixedMAC', 'allowSamePF'].map(k, k in p.bond && type(p.bond[k]) != bool, k + ' must be true or false').filter(m, m != '')[?0].orValue(''),
        [p.bond.?mode.orValue('') in ['ActiveBackup', 'active-backup']].map(backup,
          !backup && !(p.bond.?mode.orValue('') in ['BalanceXOR', 'balance-xor', '802.3ad', 'LACP']) ?
            'mode must be ActiveBackup, BalanceXOR or 802.3ad' :
          !backup && p.bond.?fixedMAC.orValue(true) == false ? 'fixedMAC can be false only in the mode ActiveBackup' :
          p.bond.?allowSamePF.orValue(false) == true && (has(p.mac) || p.bond.?fixedMAC.orValue(!backup) == true) ?
            'members with one MAC address cannot share a PF; remove allowSamePF' : '')[0]
      ].filter(m, m != '')[?0].orValue('')).transformList(i, m, m != '', 'bond: ' + m)[?0].orValue('')

  # Addresses.
  - name: badAddress
    expression: >-
      variables.parameters.map(p, [
        p.?addresses.orValue([]).map(v,
          type(v) != string ? 'must be a string' : isIP(v) || isCIDR(v) ? '' : strings.quote(v.size() > 64 ? v.substring(0, 64) : v) + ' must be an IP address such as 192.0.2.10 or 192.0.2.10/24').transformList(i, m, m != '', 'addresses[' + string(i) + ']: ' + m)[?0].orValue(''),
        {'ipv4Addr': 'IPv4', 'ipv6Addr': 'IPv6'}.transformList(k, family, k in p && p[k] != '', [p[k]].map(v,
          !isIP(v) && !isCIDR(v) ? k + ': ' + strings.quote(v.size() > 64 ? v.substring(0, 64) : v) + ' must be an IP address such as 192.0.2.10 or 192.0.2.10/24' :
          v.contains(':') != (family == 'IPv6') ? k + ': ' + strings.quote(v) + ' is not an ' + family + ' address' : ''
        )[0]).filter(m, m != '')[?0].orValue('')
      ].filter(m, m != '')[?0].orValue('')).filter(m, m != '')[?0].orValue('')
  # For each configuration, its addresses in canonical form: as written, without the length, their subnets, and the
  # first and last addresses of those, which no host can have.
  - name: addresses
    expression: >-
      variables.parameters.map(p, variables.badAddress != '' ? [[], []] :
        [dyn(p.?addresses.orValue([])), dyn(['ipv4Addr', 'ipv6Addr'].map(k, k in p && p[k] != '', p[k]))].map(l,
          l.map(a, isIP(a) ? string(ip(a)) : string(cidr(a))))
      ).map(both, both[0] + both[1].filter(a, !(a in both[0])))
  - name: hosts
    expression: variables.addresses.map(l, l.map(a, a.split('/')[0]))
  - name: subnets
    expression: >-
      variables.addresses.map(l, l.map(a, isCIDR(a) ? string(cidr(a).masked()) : ''))
  - name: edges
    expression: >-
      variables.subnets.map(l, l.map(s, s == '' || cidr(s).prefixLength() > (s.contains(':') ? 126 : 30) ? [] :
        [string(cidr(s).ip())] + (s.contains(':') ? [] : [string(cidr(s).ip()).split('.').transformList(i, n,
          string(int(n) + [255, 127, 63, 31, 15, 7, 3, 1, 0][[0, [8, cidr(s).prefixLength() - 8 * i].min()].max()])
        ).join('.')])))
  - name: badHost
    expression: >-
      variables.parameters.transformList(c, p, variables.addresses[c].transformList(i, a, [variables.hosts[c][i]].map(host,
        !ip(host).isGlobalUnicast() ?
          a + ' cannot be assigned: it must be a unicast address, and not loopback or link-local' :
        a != host && !has(p.cni) && has(p.network) ?
          a + ' has a prefix length, which network ' + p.network + ' sets; write the address alone: ' + host :
        a.endsWith('/0') || host in variables.edges[c][i] ?
          a + ' is not a host of its subnet: the prefix length must be at least 1, ' +
          "and the address must not be the subnet's first address or its IPv4 broadcast address" :
        variables.hosts[c].indexOf(host) != i ? host + ' is given twice' :
        isIP(a) != isIP(variables.addresses[c][0]) ? variables.addresses[c][0] + ' and ' + a +
          ': either all addresses need a prefix length, or none if the claim names a network' : ''
      )[0]).transformList(i, m, m != '', 'addresses[' + string(i) + ']: ' + m)[?0].orValue('')).filter(m, m != '')[?0].orValue('')
  - name: badFamily
    expression: >-
      variables.addresses.exists(l, [4, 6].exists(f, l.filter(a, isIP(a) && ip(a).family() == f).size() > 1)) ?
        'addresses: a device on a network can have at most one address of each family' : ''

  # Routes.
  - name: badRouteField
    expression: >-
      variables.parameters.map(p, p.?routes.orValue([]).map(r,
        type(r) != map ? 'must be an object with the fields to, via and metric' :
        r.exists(k, r[k] == null) ? r.filter(k, r[k] == null)[0] + ': null is not a value; leave the field out' :
        r.filter(k, !(k in ["metric","preferred","to","via"])).map(k,
          'unknown field ' + strings.quote(k.size() > 64 ? k.substring(0, 64) : k) +
          ', allowed are metric, preferred, to and via')[?0].orValue('')
      ).transformList(i, m, m != '', 'routes[' + string(i) + ']: ' + m)[?0].orValue('')).filter(m, m != '')[?0].orValue('')
  - name: badRoute
    expression: >-
      variables.badRouteField != '' ? variables.badRouteField : variables.parameters.map(p, p.?routes.orValue([]).map(r,
        has(r.preferred) && type(r.preferred) != bool ?
          [r.preferred].map(v, '.preferred: must be true or false' + (type(v) == string && v.matches('^(0|[1-9][0-9]{0,9}|true|false)$') ? '; remove the quotes and write ' + v : ''))[0] :
        !has(r.to) ? '.to: is missing' :
        type(r.to) != string ? '.to: must be a string' :
        !isIP(r.to) && !(isCIDR(r.to) && cidr(r.to) == cidr(r.to).masked()) ? [r.to].map(v,
          '.to: ' + strings.quote(v.size() > 64 ? v.substring(0, 64) : v) + ' must be an address or a CIDR without host bits, such as 10.0.0.0/8 or 0.0.0.0/0')[0] :
        has(r.preferred) && r.preferred && !r.to.endsWith('/0') ? '.preferred: only a default route can be preferred' :
        has(r.via) && type(r.via) != string ? '.via: must be a string' :
        has(r.via) && !isIP(r.via) ? [r.via].map(v, '.via: ' + strings.quote(v.size() > 64 ? v.substring(0, 64) : v) + ' must be an IP address such as 192.0.2.1')[0] :
        has(r.metric) && (type(r.metric) != int || r.metric < 0 || r.metric > 2147483647) ?
          [r.metric].map(v, '.metric: ' + (type(v) == string ? (v.size() > 62 ? strings.quote(v).substring(0, 64) : strings.quote(v)) : type(v) == list || type(v) == map ? 'the value' : string(v)) + ' is not a whole number from ' + '0 to 2147483647' + (type(v) == string && v.matches('^(0|[1-9][0-9]{0,9}|true|false)$') ? '; remove the quotes and write ' + v : ''))[0] : ''
      ).transformList(i, m, m != '', 'routes[' + string(i) + ']' + m)[?0].orValue('')).filter(m, m != '')[?0].orValue('')
  # For each configuration, its routes if all are well-formed, and their destinations and keys in canonical form.
  - name: routes
    expression: >-
      variables.parameters.map(p, variables.badRoute == '' ? p.?routes.orValue([]) : [])
  - name: destinations
    expression: >-
      variables.routes.map(l, l.map(r, string(cidr(isCIDR(r.to) ? r.to : r.to + (r.to.contains(':') ? '/128' : '/32')))))
  - name: routeKeys
    expression: >-
      variables.routes.transformList(c, l, l.transformList(i, r,
        variables.destinations[c][i] + (r.?preferred.orValue(false) ? '!' : ' ') +
        (r.?metric.orValue(0) == 0 && r.to.contains(':') ? '1024' : string(r.?metric.orValue(0)))))
  - name: badNextHop
    expression: >-
      variables.routes.transformList(c, l, l.transformList(i, r, !has(r.via) ? '' : [string(ip(r.via))].map(via,
        via.contains(':') != r.to.contains(':') ? '.via: ' + via + ' is not of the family of ' + variables.destinations[c][i] :
        !ip(via).isGlobalUnicast() && !ip(via).isLinkLocalUnicast() && !ip(via).isUnspecified() ?
          '.via: ' + via + ' must be unicast or all zero' :
        via in variables.hosts[c] ? '.via: ' + via + ' is an address of the device itself; use another host of its subnet' :
        !via.contains(':') && variables.edges[c].exists(e, via in e) ?
          '.via: ' + via + ' must not be a network or broadcast address' : ''
      )[0]).transformList(i, m, m != '', 'routes[' + string(i) + ']' + m)[?0].orValue('')).filter(m, m != '')[?0].orValue('')
  - name: badDestination
    expression: >-
      variables.destinations.transformList(c, l, l.transformList(i, to,
        variables.routeKeys[c].indexOf(variables.routeKeys[c][i]) != i ?
          ': there is another route to ' + to + ' with the same metric' :
        to in variables.subnets[c] ? '.to: ' + to + ' is the subnet of the address ' +
          variables.addresses[c][variables.subnets[c].indexOf(to)] + ', which has a route of its own; leave it out' : ''
      ).transformList(i, m, m != '', 'routes[' + string(i) + ']' + m)[?0].orValue('')).filter(m, m != '')[?0].orValue('')

  # Parameters that exclude each other.
  - name: badWithNetwork
    expression: >-
      variables.parameters.transformList(c, p, has(p.network),
        has(p.vlan) ? 'vlan: ' + string(p.vlan) + ' cannot be combined with network ' + p.network + ', which sets the VLAN' :
        variables.routes[c].exists(r, !r.?preferred.orValue(false)) ?
          'routes: cannot be combined with network ' + p.network + ', which sets them' : ''
      ).map(m, m != '', m + '; leave one of them out').filter(m, m != '')[?0].orValue('')
  - name: badWithDriver
    expression: >-
      variables.parameters.map(p, has(p.driver),
        has(p.podIfName) ? 'podIfName: ' + strings.quote(p.podIfName) +
          ' cannot be combined with driver vfio-pci, which leaves no interface to name; leave one of them out' :
        variables.sysctls.exists(k, k in p && p[k].size() > 0) ?
          'driver: vfio-pci leaves no interface that could have sysctls; remove one of them' :
        p.?rdma.orValue(false) ?
          "rdma: cannot be combined with driver vfio-pci, which removes the VF's RDMA device; leave one of them out" : ''
      ).filter(m, m != '')[?0].orValue('')
  - name: badWithClock
    expression: >-
      variables.parameters.exists(p, has(p.clock) && (has(p.driver) || has(p.bond))) ?
        'clock: cannot be combined with driver or bond; remove one of them' : ''
  - name: badWithBond
    expression: >-
      variables.parameters.map(p, has(p.bond),
        has(p.podIfName) && bytes(p.podIfName).size() > 13 ? 'podIfName: the name of a bond must have at most 13 bytes' :
        ['driver', 'rdma', 'keepAddresses'].map(k, k in p && p[k] != false,
          k + ': cannot be combined with bond; remove one of them').filter(m, m != '')[?0].orValue('')).filter(m, m != '')[?0].orValue('')
  - name: badWithKept
    expression: >-
      variables.parameters.map(p, p.?keepAddresses.orValue(false),
        has(p.vlan) ? 'vlan: ' + string(p.vlan) +
          ' cannot be combined with keepAddresses, which is for physical NICs: a physical NIC cannot be confined to a VLAN' :
        has(p.driver) ? 'keepAddresses: cannot be combined with driver vfio-pci, which leaves no interface to configure' :
        ['addresses', 'routes'].map(k, k in p, k + ": cannot be combined with keepAddresses, which keeps the NIC's own").filter(m, m != '')[?0].orValue('')
      ).map(m, m != '', m + '; leave one of them out').filter(m, m != '')[?0].orValue('')
  - name: badWithIPv6
    expression: >-
      variables.parameters.transformList(c, p, (variables.addresses[c] + variables.destinations[c]).exists(a, a.contains(':')),
        has(p.mtu) && p.mtu < 1280 ? 'mtu: ' + string(p.mtu) + " is too low for the device's IPv6 address; use at least 1280" :
        [p.?interfaceSysctlIPv6.?disable_ipv6.orValue(0)].exists(v, v != 0 && v != '0') ?
          'interfaceSysctlIPv6: disable_ipv6 is set, but the device gets an IPv6 address; remove one of them' : ''
      ).filter(m, m != '')[?0].orValue('')

  # What a claim may not have. The devices of a bond share its addresses.
  - name: badInClaim
    expression: >-
      variables.classOnly.map(k, !variables.isClass && variables.parameters.exists(p, k in p),
        k + ': only a device class may set it; request a class that has it').filter(m, m != '')[?0].orValue('')
  - name: badForSeveral
    expression: >-
      variables.parameters.size() == 0 || variables.parameters.exists(p, has(p.bond)) ? '' :
      ['addresses', 'ipv4Addr', 'ipv6Addr', 'mac'].map(k,
        variables.configs.exists(c, k in c.opaque.parameters && c.opaque.parameters[k] != '' &&
          variables.devices.?requests.orValue([]).exists(r,
            has(r.exactly) && (c.?requests.orValue([]).size() == 0 || r.name in c.requests) &&
            (r.exactly.?allocationMode.orValue('') == 'All' || r.exactly.?count.orValue(1) > 1))),
        (k == 'mac' ? k : 'addresses') + ': the request is for several devices (count, or allocationMode All), ' +
        'which cannot all have them; make a request for each').filter(m, m != '')[?0].orValue('')

  - name: problem
    expression: >-
      [variables.badField, variables.badType, variables.badName, variables.badNetwork, variables.badDriver,
      variables.badClock, variables.badMAC, variables.badSysctl, variables.badBridgePort, variables.badBond,
      variables.badAddress, variables.badHost, variables.badFamily, variables.badForSeveral, variables.badRoute,
      variables.badWithNetwork, variables.badWithDriver, variables.badWithClock, variables.badWithBond,
      variables.badWithKept, variables.badInClaim, variables.badNextHop, variables.badDestination,
      variables.badWithIPv6].filter(m, m != '')[?0].orValue('')
  validations:
  - expression: variables.problem == ''
    reason: Invalid
    messageExpression: "'parameters for the network driver: ' + variables.problem"
---
# A device is in one pool only, so the second of two pools with equal filters stays empty. That is easy to write when
# merging two printed configs.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: cilium-network-driver-pools
  labels:
    app.kubernetes.io/name: cilium-network-driver
    app.kubernetes.io/instance: "network-driver"
    app.kubernetes.io/part-of: cilium-network-driver
    app.kubernetes.io/version: "0.14.0-dev"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: cilium-network-driver-0.14.0-dev
spec:
  failurePolicy: Ignore
  matchConstraints:
    resourceRules:
    - apiGroups: [cilium.io]
      apiVersions: ["*"]
      operations: [CREATE, UPDATE]
      resources: [ciliumnetworkdriverclusterconfigs, ciliumnetworkdrivernodeconfigs]
  matchConditions:
  - name: is-not-generated
    expression: "!object.metadata.?labels[?'networkdriver.cilium.io/managed-by'].hasValue()"
  variables:
  - name: spec
    expression: dyn(object).spec
  - name: pools
    expression: variables.spec.?pools.or(variables.spec.?spec.?pools).orValue([])
  # A node has the pools of the spec, and those of each group that selects it.
  - name: combinations
    expression: >-
      [variables.pools] + variables.spec.?nodeGroups.orValue([]).map(g, variables.pools + g.patch.?pools.orValue([]))
  - name: twins
    expression: >-
      variables.combinations.map(all, all.filter(a, has(a.filter) &&
        all.exists(b, b.name != a.name && has(b.filter) && b.filter == a.filter)).map(a, a.name)).filter(n, n.size() > 0)
  validations:
  - expression: variables.twins.size() == 0
    messageExpression: >-
      'the pools ' + variables.twins[0].join(', ') + ' have equal filters, so one takes all free devices; ' +
        'keep one of them, and name it in all networks'
    message: two pools have equal filters, so one takes all free devices; keep one of them, and name it in all networks
---
# Only one pod can have a fixed address, but a rolling update starts the new pod before it stops the old one.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: cilium-network-driver-fixed-addresses
  labels:
    app.kubernetes.io/name: cilium-network-driver
    app.kubernetes.io/instance: "network-driver"
    app.kubernetes.io/part-of: cilium-network-driver
    app.kubernetes.io/version: "0.14.0-dev"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: cilium-network-driver-0.14.0-dev
spec:
  failurePolicy: Ignore
  matchConstraints:
    resourceRules:
    - apiGroups: [apps]
      apiVersions: [v1]
      operations: [CREATE, UPDATE]
      resources: [deployments]
  matchConditions:
  - name: has-fixed-address
    expression: >-
      object.spec.template.?metadata.?annotations.orValue({}).exists(key, value, value != '' &&
      key.matches('(?i)[.]networkdriver[.]cilium[.]io/(address|mac)$'))
  validations:
  - expression: >-
      object.spec.strategy.type == 'Recreate' || string(object.spec.strategy.rollingUpdate.maxSurge) in ['0', '0%']
    message: >-
      the pods have a fixed address, which the old pod still holds during a rolling update; set spec.strategy.type to
      Recreate, and remove spec.strategy.rollingUpdate
  - expression: object.spec.replicas <= 1
    message: the pods have a fixed address, which only one of them can hold; set spec.replicas to 1
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: cilium-network-driver-node-name
  labels:
    app.kubernetes.io/name: cilium-network-driver
    app.kubernetes.io/instance: "network-driver"
    app.kubernetes.io/part-of: cilium-network-driver
    app.kubernetes.io/version: "0.14.0-dev"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: cilium-network-driver-0.14.0-dev
spec:
  failurePolicy: Ignore
  matchConstraints:
    resourceRules:
    - apiGroups: [""]
      apiVersions: [v1]
      operations: [CREATE]
      resources: [pods]
  matchConditions:
  # A static pod runs even if its mirror pod is refused.
  - name: bypasses-scheduler
    expression: >-
      object.spec.?nodeName.orValue('') != '' &&
      !('kubernetes.io/config.mirror' in object.metadata.?annotations.orValue({}))
  # The API server evaluates every match condition for every pod, but a variable only when it is needed.
  variables:
  - name: requestsNetwork
    expression: >-
      (object.spec.containers + object.spec.?initContainers.orValue([])).exists(c,
      dyn(c).?resources.?limits.orValue({}).exists(name, count, string(count) != '0' &&
      (name.startsWith('networkdriver.cilium.io/') ||
      name.startsWith('deviceclass.resource.kubernetes.io/') && name.endsWith('.networkdriver.cilium.io'))))
  validations:
  - expression: "!variables.requestsNetwork"
    reason: Invalid
    messageExpression: >-
      'a pod with nodeName bypasses the scheduler, so it would run without the network in its limits; ' +
      'replace nodeName with nodeSelector: {kubernetes.io/hostname: ' + object.spec.nodeName + '}'
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: cilium-network-driver-node-name-classes
  labels:
    app.kubernetes.io/name: cilium-network-driver
    app.kubernetes.io/instance: "network-driver"
    app.kubernetes.io/part-of: cilium-network-driver
    app.kubernetes.io/version: "0.14.0-dev"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: cilium-network-driver-0.14.0-dev
spec:
  failurePolicy: Ignore
  paramKind: {apiVersion: resource.k8s.io/v1, kind: DeviceClass}
  matchConstraints:
    resourceRules:
    - apiGroups: [""]
      apiVersions: [v1]
      operations: [CREATE]
      resources: [pods]
  matchConditions:
  # A static pod runs even if its mirror pod is refused.
  - name: bypasses-scheduler
    expression: >-
      object.spec.?nodeName.orValue('') != '' &&
      !('kubernetes.io/config.mirror' in object.metadata.?annotations.orValue({}))
  # The API server evaluates every match condition for every pod, but a variable only when it is needed.
  variables:
  - name: classOfDriver
    expression: >-
      !('networkdriver.cilium.io/nad-device' in params.metadata.?annotations.orValue({})) &&
      ['networkdriver.cilium.io', 'nics.example.com'].exists(driver,
      params.spec.?config.orValue([]).exists(c, c.?opaque.?driver.orValue('') == driver) ||
      params.spec.?selectors.orValue([]).exists(s, s.?cel.?expression.orValue('').matches(
      'device[.]driver *== *.' + driver.replace('.', '[.]') + '[^-.a-z0-9]')))
  - name: requestsNetwork
    expression: >-
      (object.spec.containers + object.spec.?initContainers.orValue([])).exists(c,
      dyn(c).?resources.?limits.orValue({}).exists(name, count, string(count) != '0' &&
      (name == params.spec.?extendedResourceName.orValue('') ||
      name == 'deviceclass.resource.kubernetes.io/' + params.metadata.name)))
  validations:
  - expression: "!variables.requestsNetwork || !variables.classOfDriver"
    reason: Invalid
    messageExpression: >-
      'a pod with nodeName bypasses the scheduler, so it would run without the network in its limits; ' +
      'replace nodeName with nodeSelector: {kubernetes.io/hostname: ' + object.spec.nodeName + '}' +
      '; if a device plugin serves the limit, give its DeviceClass the label networkdriver.cilium.io/skip-limit-check=true'
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: cilium-network-driver-node-name-converted
  labels:
    app.kubernetes.io/name: cilium-network-driver
    app.kubernetes.io/instance: "network-driver"
    app.kubernetes.io/part-of: cilium-network-driver
    app.kubernetes.io/version: "0.14.0-dev"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: cilium-network-driver-0.14.0-dev
spec:
  failurePolicy: Ignore
  paramKind: {apiVersion: resource.k8s.io/v1, kind: DeviceClass}
  matchConstraints:
    resourceRules:
    - apiGroups: [""]
      apiVersions: [v1]
      operations: [CREATE]
      resources: [pods]
  matchConditions:
  # A static pod runs even if its mirror pod is refused.
  - name: bypasses-scheduler
    expression: >-
      object.spec.?nodeName.orValue('') != '' &&
      !('kubernetes.io/config.mirror' in object.metadata.?annotations.orValue({}))
  # The API server evaluates every match condition for every pod, but a variable only when it is needed.
  variables:
  - name: classOfDriver
    expression: >-
      'networkdriver.cilium.io/nad-device' in params.metadata.?annotations.orValue({}) &&
      ['networkdriver.cilium.io', 'nics.example.com'].exists(driver,
      params.spec.?config.orValue([]).exists(c, c.?opaque.?driver.orValue('') == driver) ||
      params.spec.?selectors.orValue([]).exists(s, s.?cel.?expression.orValue('').matches(
      'device[.]driver *== *.' + driver.replace('.', '[.]') + '[^-.a-z0-9]')))
  - name: requestsNetwork
    expression: >-
      (object.spec.containers + object.spec.?initContainers.orValue([])).exists(c,
      dyn(c).?resources.?limits.orValue({}).exists(name, count, string(count) != '0' &&
      (name == params.spec.?extendedResourceName.orValue('') ||
      name == 'deviceclass.resource.kubernetes.io/' + params.metadata.name)))
  validations:
  - expression: "!variables.requestsNetwork || !variables.classOfDriver"
    reason: Invalid
    messageExpression: >-
      'a pod with nodeName bypasses the scheduler, so it would run without the network in its limits; ' +
      'replace nodeName with nodeSelector: {kubernetes.io/hostname: ' + object.spec.nodeName + '}' +
      '; if a device plugin serves the limit, give its DeviceClass the label networkdriver.cilium.io/skip-limit-check=true'
---
# A static pod runs even if its mirror pod is refused, so this policy only warns. Kubelet logs the warning.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: cilium-network-driver-static-pods
  labels:
    app.kubernetes.io/name: cilium-network-driver
    app.kubernetes.io/instance: "network-driver"
    app.kubernetes.io/part-of: cilium-network-driver
    app.kubernetes.io/version: "0.14.0-dev"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: cilium-network-driver-0.14.0-dev
spec:
  failurePolicy: Ignore
  matchConstraints:
    resourceRules:
    - apiGroups: [""]
      apiVersions: [v1]
      operations: [CREATE]
      resources: [pods]
  matchConditions:
  - name: is-mirror-pod
    expression: "'kubernetes.io/config.mirror' in object.metadata.?annotations.orValue({})"
  validations:
  - expression: >-
      !('k8s.v1.cni.cncf.io/networks' in object.metadata.annotations) &&
      !(object.spec.containers + object.spec.?initContainers.orValue([])).exists(c,
      dyn(c).?resources.?limits.orValue({}).exists(name, name.startsWith('networkdriver.cilium.io/')))
    message: a static pod cannot have a claim, so it runs without its second network; make it a DaemonSet
---
# A copy of a generated class keeps the label, also if it gets other names.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: cilium-network-driver-node-name-skipped
  labels:
    app.kubernetes.io/name: cilium-network-driver
    app.kubernetes.io/instance: "network-driver"
    app.kubernetes.io/part-of: cilium-network-driver
    app.kubernetes.io/version: "0.14.0-dev"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: cilium-network-driver-0.14.0-dev
spec:
  failurePolicy: Ignore
  matchConstraints:
    resourceRules:
    - apiGroups: [resource.k8s.io]
      apiVersions: [v1]
      operations: [CREATE, UPDATE]
      resources: [deviceclasses]
  validations:
  - expression: >-
      object.metadata.?labels[?'networkdriver.cilium.io/skip-limit-check'].orValue('') != 'true' ||
      object.metadata.name.endsWith('.networkdriver.cilium.io') &&
      object.spec.?extendedResourceName.orValue('networkdriver.cilium.io/').startsWith('networkdriver.cilium.io/')
    message: >-
      a pod with nodeName and this class's limit will run without the network; unless a device plugin serves the limit,
      remove the label networkdriver.cilium.io/skip-limit-check
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: cilium-network-driver-resourceslices
  labels:
    app.kubernetes.io/name: cilium-network-driver
    app.kubernetes.io/instance: "network-driver"
    app.kubernetes.io/part-of: cilium-network-driver
    app.kubernetes.io/version: "0.14.0-dev"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: cilium-network-driver-0.14.0-dev
    app.kubernetes.io/component: agent
spec:
  policyName: cilium-network-driver-resourceslices
  validationActions: [Deny]
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: cilium-network-driver-nodes
  labels:
    app.kubernetes.io/name: cilium-network-driver
    app.kubernetes.io/instance: "network-driver"
    app.kubernetes.io/part-of: cilium-network-driver
    app.kubernetes.io/version: "0.14.0-dev"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: cilium-network-driver-0.14.0-dev
    app.kubernetes.io/component: agent
spec:
  policyName: cilium-network-driver-nodes
  validationActions: [Deny]
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: cilium-network-driver-addresses
  labels:
    app.kubernetes.io/name: cilium-network-driver
    app.kubernetes.io/instance: "network-driver"
    app.kubernetes.io/part-of: cilium-network-driver
    app.kubernetes.io/version: "0.14.0-dev"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: cilium-network-driver-0.14.0-dev
    app.kubernetes.io/component: agent
spec:
  policyName: cilium-network-driver-addresses
  validationActions: [Deny]
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: cilium-network-driver-service-addresses
  labels:
    app.kubernetes.io/name: cilium-network-driver
    app.kubernetes.io/instance: "network-driver"
    app.kubernetes.io/part-of: cilium-network-driver
    app.kubernetes.io/version: "0.14.0-dev"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: cilium-network-driver-0.14.0-dev
    app.kubernetes.io/component: agent
spec:
  policyName: cilium-network-driver-service-addresses
  validationActions: [Deny]
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: cilium-network-driver-resourceclaims
  labels:
    app.kubernetes.io/name: cilium-network-driver
    app.kubernetes.io/instance: "network-driver"
    app.kubernetes.io/part-of: cilium-network-driver
    app.kubernetes.io/version: "0.14.0-dev"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: cilium-network-driver-0.14.0-dev
    app.kubernetes.io/component: agent
spec:
  policyName: cilium-network-driver-resourceclaims
  validationActions: [Deny]
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: cilium-network-driver-classes
  labels:
    app.kubernetes.io/name: cilium-network-driver
    app.kubernetes.io/instance: "network-driver"
    app.kubernetes.io/part-of: cilium-network-driver
    app.kubernetes.io/version: "0.14.0-dev"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: cilium-network-driver-0.14.0-dev
    app.kubernetes.io/component: operator
spec:
  policyName: cilium-network-driver-classes
  validationActions: [Deny]
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: cilium-network-driver-configs
  labels:
    app.kubernetes.io/name: cilium-network-driver
    app.kubernetes.io/instance: "network-driver"
    app.kubernetes.io/part-of: cilium-network-driver
    app.kubernetes.io/version: "0.14.0-dev"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: cilium-network-driver-0.14.0-dev
spec:
  policyName: cilium-network-driver-configs
  validationActions: [Deny]
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: cilium-network-driver-namespaces
  labels:
    app.kubernetes.io/name: cilium-network-driver
    app.kubernetes.io/instance: "network-driver"
    app.kubernetes.io/part-of: cilium-network-driver
    app.kubernetes.io/version: "0.14.0-dev"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: cilium-network-driver-0.14.0-dev
spec:
  policyName: cilium-network-driver-namespaces
  # The API server resolves a selector in its cache. For a name that is not there, it would send a request for each pod.
  paramRef:
    selector:
      matchLabels: {networkdriver.cilium.io/parameter: namespace-selectors}
    parameterNotFoundAction: Allow
  validationActions: [Deny]
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: cilium-network-driver-network-changes
  labels:
    app.kubernetes.io/name: cilium-network-driver
    app.kubernetes.io/instance: "network-driver"
    app.kubernetes.io/part-of: cilium-network-driver
    app.kubernetes.io/version: "0.14.0-dev"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: cilium-network-driver-0.14.0-dev
spec:
  policyName: cilium-network-driver-network-changes
  validationActions: [Warn]
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: cilium-network-driver-network-deletions
  labels:
    app.kubernetes.io/name: cilium-network-driver
    app.kubernetes.io/instance: "network-driver"
    app.kubernetes.io/part-of: cilium-network-driver
    app.kubernetes.io/version: "0.14.0-dev"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: cilium-network-driver-0.14.0-dev
spec:
  policyName: cilium-network-driver-network-deletions
  validationActions: [Warn]
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: cilium-network-driver-operator
  labels:
    app.kubernetes.io/name: cilium-network-driver
    app.kubernetes.io/instance: "network-driver"
    app.kubernetes.io/part-of: cilium-network-driver
    app.kubernetes.io/version: "0.14.0-dev"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: cilium-network-driver-0.14.0-dev
    app.kubernetes.io/component: operator
spec:
  policyName: cilium-network-driver-operator
  validationActions: [Deny]
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: cilium-network-driver-parameters
  labels:
    app.kubernetes.io/name: cilium-network-driver
    app.kubernetes.io/instance: "network-driver"
    app.kubernetes.io/part-of: cilium-network-driver
    app.kubernetes.io/version: "0.14.0-dev"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: cilium-network-driver-0.14.0-dev
spec:
  policyName: cilium-network-driver-parameters
  validationActions: [Deny]
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: cilium-network-driver-pools
  labels:
    app.kubernetes.io/name: cilium-network-driver
    app.kubernetes.io/instance: "network-driver"
    app.kubernetes.io/part-of: cilium-network-driver
    app.kubernetes.io/version: "0.14.0-dev"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: cilium-network-driver-0.14.0-dev
spec:
  policyName: cilium-network-driver-pools
  validationActions: [Warn]
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: cilium-network-driver-fixed-addresses
  labels:
    app.kubernetes.io/name: cilium-network-driver
    app.kubernetes.io/instance: "network-driver"
    app.kubernetes.io/part-of: cilium-network-driver
    app.kubernetes.io/version: "0.14.0-dev"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: cilium-network-driver-0.14.0-dev
spec:
  policyName: cilium-network-driver-fixed-addresses
  validationActions: [Warn]
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: cilium-network-driver-node-name
  labels:
    app.kubernetes.io/name: cilium-network-driver
    app.kubernetes.io/instance: "network-driver"
    app.kubernetes.io/part-of: cilium-network-driver
    app.kubernetes.io/version: "0.14.0-dev"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: cilium-network-driver-0.14.0-dev
spec:
  policyName: cilium-network-driver-node-name
  validationActions: [Deny]
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: cilium-network-driver-node-name-classes
  labels:
    app.kubernetes.io/name: cilium-network-driver
    app.kubernetes.io/instance: "network-driver"
    app.kubernetes.io/part-of: cilium-network-driver
    app.kubernetes.io/version: "0.14.0-dev"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: cilium-network-driver-0.14.0-dev
spec:
  policyName: cilium-network-driver-node-name-classes
  paramRef:
    selector:
      matchExpressions: [{key: networkdriver.cilium.io/skip-limit-check, operator: NotIn, values: ["true"]}]
    parameterNotFoundAction: Allow
  validationActions: [Deny]
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: cilium-network-driver-node-name-converted
  labels:
    app.kubernetes.io/name: cilium-network-driver
    app.kubernetes.io/instance: "network-driver"
    app.kubernetes.io/part-of: cilium-network-driver
    app.kubernetes.io/version: "0.14.0-dev"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: cilium-network-driver-0.14.0-dev
spec:
  policyName: cilium-network-driver-node-name-converted
  paramRef:
    selector:
      matchExpressions: [{key: networkdriver.cilium.io/skip-limit-check, operator: NotIn, values: ["true"]}]
    parameterNotFoundAction: Allow
  validationActions: [Deny]
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: cilium-network-driver-static-pods
  labels:
    app.kubernetes.io/name: cilium-network-driver
    app.kubernetes.io/instance: "network-driver"
    app.kubernetes.io/part-of: cilium-network-driver
    app.kubernetes.io/version: "0.14.0-dev"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: cilium-network-driver-0.14.0-dev
spec:
  policyName: cilium-network-driver-static-pods
  validationActions: [Warn]
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: cilium-network-driver-node-name-skipped
  labels:
    app.kubernetes.io/name: cilium-network-driver
    app.kubernetes.io/instance: "network-driver"
    app.kubernetes.io/part-of: cilium-network-driver
    app.kubernetes.io/version: "0.14.0-dev"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: cilium-network-driver-0.14.0-dev
spec:
  policyName: cilium-network-driver-node-name-skipped
  validationActions: [Warn]
