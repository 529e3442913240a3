// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package services

import (
	"encoding/json"
	"errors"
	"fmt"
	"strings"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/labels"

	"github.com/cilium/networkdriver/pkg/k8s/networks/serviceaddress"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
)

const (
	networkAnnotation  = "networkdriver.cilium.io/network"
	selectorAnnotation = "networkdriver.cilium.io/selector"
	// maxSelectorLen bounds the work that each pod event causes.
	maxSelectorLen = 4096
)

// target is what the annotations of a Service select.
type target struct {
	network  string
	selector labels.Selector
}

func isAnnotated(service *corev1.Service) bool {
	_, hasNetwork := service.Annotations[networkAnnotation]
	_, hasSelector := service.Annotations[selectorAnnotation]
	_, hasAddress := service.Annotations[serviceaddress.Annotation]
	return hasNetwork || hasSelector || hasAddress
}

// targetOf validates an annotated Service.
func targetOf(service *corev1.Service) (target, error) {
	if service.Spec.ClusterIP != corev1.ClusterIPNone {
		return target{}, fmt.Errorf("a second network has no load balancer; recreate the Service with clusterIP: None, "+
			"and request one address for its clients with the annotation %s", serviceaddress.Annotation)
	}
	if len(service.Spec.Selector) > 0 {
		return target{}, fmt.Errorf("spec.selector makes Kubernetes publish the pods' primary addresses; recreate "+
			"the Service with the selector in the annotation %s instead", selectorAnnotation)
	}
	network := strings.TrimSpace(service.Annotations[networkAnnotation])
	if err := types.ValidateNetworkName(network); err != nil {
		return target{}, fmt.Errorf("the annotation %s must name a network: %w", networkAnnotation, err)
	}
	selector, err := parseSelector(service.Annotations[selectorAnnotation])
	if err != nil {
		return target{}, fmt.Errorf("the annotation %s must be a label selector such as app=db: %w", selectorAnnotation, err)
	}
	return target{network, selector}, nil
}

// parseSelector accepts kubectl's syntax, and the JSON form of a Service's spec.selector.
func parseSelector(text string) (selector labels.Selector, err error) {
	text = strings.TrimSpace(text)
	switch {
	case len(text) > maxSelectorLen:
		return nil, fmt.Errorf("it is longer than %d bytes", maxSelectorLen)
	case strings.HasPrefix(text, "{"):
		var set labels.Set
		if err = json.Unmarshal([]byte(text), &set); err == nil {
			selector, err = labels.ValidatedSelectorFromSet(set)
		}
	default:
		selector, err = labels.Parse(text)
	}
	if err == nil && selector.Empty() {
		err = errors.New("it is empty")
	}
	return selector, err
}

// stripService is an informer transform. It keeps only the name of a Service that lacks the annotations.
func stripService(obj any) (any, error) {
	service, ok := obj.(*corev1.Service)
	if !ok {
		return obj, nil
	}
	if !isAnnotated(service) {
		return &corev1.Service{ObjectMeta: identity(service)}, nil
	}
	service.ManagedFields = nil
	return service, nil
}
