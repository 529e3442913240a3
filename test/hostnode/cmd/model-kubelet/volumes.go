// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package main

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	authenticationv1 "k8s.io/api/authentication/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// volume returns the path of a pod's volume on the node, and creates the volume for its first container.
func (r *runtime) volume(ctx context.Context, pod *corev1.Pod, v corev1.Volume) (string, error) {
	var kind string
	var sources []corev1.VolumeProjection
	switch {
	case v.HostPath != nil && strings.HasPrefix(filepath.Clean(v.HostPath.Path), bpfDir):
		return v.HostPath.Path, checkBPFIsolation()
	case v.HostPath != nil && *v.HostPath.Type == corev1.HostPathDirectoryOrCreate:
		return v.HostPath.Path, os.MkdirAll(v.HostPath.Path, 0o755)
	case v.HostPath != nil && *v.HostPath.Type == corev1.HostPathFileOrCreate:
		f, err := os.OpenFile(v.HostPath.Path, os.O_CREATE, 0o644)
		return v.HostPath.Path, cmp.Or(err, f.Close())
	case v.HostPath != nil:
		return v.HostPath.Path, nil
	case v.EmptyDir != nil:
		kind = "empty-dir"
	case v.ConfigMap != nil:
		kind = "configmap"
		sources = []corev1.VolumeProjection{{
			ConfigMap: &corev1.ConfigMapProjection{LocalObjectReference: v.ConfigMap.LocalObjectReference},
		}}
	case v.Projected != nil:
		kind = "projected"
		sources = v.Projected.Sources
	default:
		return "", errors.New("its type is not modelled: use hostPath, emptyDir, configMap or projected")
	}
	dir := filepath.Join(kubeletDir, "pods", string(pod.UID), "volumes", "kubernetes.io~"+kind, v.Name)
	if _, err := os.Stat(dir); err == nil {
		return dir, nil
	}
	files := map[string]string{}
	for _, source := range sources {
		if err := r.project(ctx, pod, source, files); err != nil {
			return "", err
		}
	}
	err := os.MkdirAll(dir, 0o755)
	for name, content := range files {
		err = errors.Join(err, os.WriteFile(filepath.Join(dir, name), []byte(content), 0o644))
	}
	return dir, err
}

// project adds the files of one source. It adds every key of a ConfigMap under the key's own name.
func (r *runtime) project(ctx context.Context, pod *corev1.Pod, s corev1.VolumeProjection, files map[string]string,
) error {
	switch core := r.Client.CoreV1(); {
	case s.ConfigMap != nil:
		object, err := core.ConfigMaps(pod.Namespace).Get(ctx, s.ConfigMap.Name, metav1.GetOptions{})
		if err != nil {
			return err
		}
		maps.Copy(files, object.Data)
	case s.ServiceAccountToken != nil:
		token, err := core.ServiceAccounts(pod.Namespace).CreateToken(ctx, pod.Spec.ServiceAccountName,
			&authenticationv1.TokenRequest{Spec: authenticationv1.TokenRequestSpec{
				ExpirationSeconds: new(int64(30 * 24 * 60 * 60)), // Nothing renews the token.
				BoundObjectRef: &authenticationv1.BoundObjectReference{
					APIVersion: "v1", Kind: "Pod", Name: pod.Name, UID: pod.UID,
				},
			}}, metav1.CreateOptions{})
		if err != nil {
			return err
		}
		files[s.ServiceAccountToken.Path] = token.Status.Token
	case s.DownwardAPI != nil:
		for _, item := range s.DownwardAPI.Items {
			value, err := field(pod, item.FieldRef)
			if err != nil {
				return err
			}
			files[item.Path] = value
		}
	}
	return nil
}

// valueFrom returns the value of an environment variable. A limit is that of the node's memory.
func (r *runtime) valueFrom(ctx context.Context, pod *corev1.Pod, from *corev1.EnvVarSource) (string, error) {
	switch {
	case from.ResourceFieldRef != nil:
		return strconv.Itoa(memoryGiB << 30), nil
	case from.ConfigMapKeyRef != nil:
		object, err := r.Client.CoreV1().ConfigMaps(pod.Namespace).Get(ctx, from.ConfigMapKeyRef.Name, metav1.GetOptions{})
		if err != nil {
			return "", err
		}
		return object.Data[from.ConfigMapKeyRef.Key], nil
	default:
		return field(pod, from.FieldRef)
	}
}

func field(pod *corev1.Pod, selector *corev1.ObjectFieldSelector) (string, error) {
	fields := map[string]string{
		"spec.nodeName": pod.Spec.NodeName, "metadata.name": pod.Name, "metadata.namespace": pod.Namespace,
	}
	if selector == nil || fields[selector.FieldPath] == "" {
		return "", errors.New("a reference is not modelled: use a fieldRef to the pod's name, namespace or nodeName")
	}
	return fields[selector.FieldPath], nil
}
