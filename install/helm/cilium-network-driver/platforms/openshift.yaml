# SPDX-License-Identifier: Apache-2.0
# Copyright Authors of the Cilium Network Driver

# OpenShift. Source: CRI-O's configuration in openshift/machine-config-operator. The nodes use SELinux, not AppArmor.
# OpenShift runs Multus, beside which the webhook refuses annotated pods. Leave multusAnnotations.enabled off, and
# request networks with claims.
securityContextConstraints: true
agent:
  appArmorProfile: null
amdHostDevice:
  cniBinDir: /var/lib/cni/bin
