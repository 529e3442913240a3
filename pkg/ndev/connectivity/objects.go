// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package connectivity

import (
	"fmt"

	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
)

const (
	// runLabel marks the pods and claims of one test.
	runLabel = "networkdriver.cilium.io/connectivity-test"
	// probeName names the container, its claim and the claim's request.
	probeName = "probe"
	probeUser = int64(65532)
)

func (s *pods) metaOf(p *port) metav1.ObjectMeta {
	return metav1.ObjectMeta{Name: p.pod, Labels: map[string]string{runLabel: s.run}}
}

// claimOf returns a claim for any device of the port.
func (s *pods) claimOf(p *port) *resourceapi.ResourceClaim {
	attribute := "ifName"
	value := p.device.Device
	if p.device.PF != "" {
		attribute = "pfName"
		value = p.device.PF
	}
	expression := fmt.Sprintf(
		`device.driver == %q && device.attributes[%[1]q].pool == %q && device.attributes[%[1]q].?%[3]s.orValue("") == %q`,
		p.device.Driver, p.Pool, attribute, value)
	claim := &resourceapi.ResourceClaim{ObjectMeta: s.metaOf(p)}
	claim.Spec.Devices.Requests = []resourceapi.DeviceRequest{{Name: probeName, Exactly: &resourceapi.ExactDeviceRequest{
		DeviceClassName: p.class.name,
		Selectors:       []resourceapi.DeviceSelector{{CEL: &resourceapi.CELDeviceSelector{Expression: expression}}},
	}}}
	if p.class.namesNetwork {
		return claim
	}
	parameters := fmt.Appendf(nil, `{"network": %q}`, s.Network)
	if keepsAddresses(p.segment) {
		parameters = fmt.Appendf(nil, `{"network": %q, "keepAddresses": true}`, s.Network)
	}
	claim.Spec.Devices.Config = []resourceapi.DeviceClaimConfiguration{{
		DeviceConfiguration: resourceapi.DeviceConfiguration{Opaque: &resourceapi.OpaqueDeviceConfiguration{
			Driver: p.device.Driver, Parameters: runtime.RawExtension{Raw: parameters},
		}},
	}}
	return claim
}

// podOf returns a pod that meets the Pod Security level "restricted".
func (s *pods) podOf(p *port) *corev1.Pod {
	amounts := func(cpu, memory string) corev1.ResourceList {
		return corev1.ResourceList{"cpu": resource.MustParse(cpu), "memory": resource.MustParse(memory)}
	}
	return &corev1.Pod{ObjectMeta: s.metaOf(p), Spec: corev1.PodSpec{
		// nodeName would bypass the scheduler, which allocates the claim.
		Affinity: &corev1.Affinity{NodeAffinity: &corev1.NodeAffinity{
			RequiredDuringSchedulingIgnoredDuringExecution: &corev1.NodeSelector{
				NodeSelectorTerms: []corev1.NodeSelectorTerm{{MatchFields: []corev1.NodeSelectorRequirement{{
					Key: metav1.ObjectNameField, Operator: corev1.NodeSelectorOpIn, Values: []string{p.Node},
				}}}},
			},
		}},
		// GPU nodes are usually tainted, and new nodes are tested while they are cordoned.
		Tolerations: []corev1.Toleration{{Operator: corev1.TolerationOpExists, Effect: corev1.TaintEffectNoSchedule}},
		// The deadline releases the device even if the command is killed.
		ActiveDeadlineSeconds:         new(int64(s.Timeout.Seconds()) + 1),
		TerminationGracePeriodSeconds: new(int64(1)),
		AutomountServiceAccountToken:  new(false),
		EnableServiceLinks:            new(false),
		ImagePullSecrets:              s.image.pullSecrets,
		ResourceClaims:                []corev1.PodResourceClaim{{Name: probeName, ResourceClaimName: new(p.pod)}},
		SecurityContext: &corev1.PodSecurityContext{
			RunAsNonRoot: new(true), RunAsUser: new(probeUser), RunAsGroup: new(probeUser),
			SeccompProfile: &corev1.SeccompProfile{Type: corev1.SeccompProfileTypeRuntimeDefault},
			Sysctls:        []corev1.Sysctl{{Name: "net.ipv4.ping_group_range", Value: fmt.Sprint(probeUser, probeUser)}},
		},
		Containers: []corev1.Container{{
			Name: probeName, Image: s.image.name, ImagePullPolicy: corev1.PullIfNotPresent, Command: s.image.command(),
			Resources: corev1.ResourceRequirements{
				Requests: amounts("1m", "16Mi"), Limits: amounts("1", "128Mi"),
				Claims: []corev1.ResourceClaim{{Name: probeName}},
			},
			SecurityContext: &corev1.SecurityContext{
				AllowPrivilegeEscalation: new(false), ReadOnlyRootFilesystem: new(true),
				Capabilities: &corev1.Capabilities{Drop: []corev1.Capability{"ALL"}},
			},
		}},
	}}
}
