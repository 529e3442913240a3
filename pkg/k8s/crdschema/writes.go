// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package crdschema

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strconv"
	"strings"

	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/types"
	utiljson "k8s.io/apimachinery/pkg/util/json"
	"k8s.io/client-go/rest"

	"github.com/cilium/networkdriver/api/v2alpha1"
)

// RestrictWrites returns a copy of config whose requests never set a field that an outdated CRD would silently drop.
func (w *Watcher) RestrictWrites(config *rest.Config) *rest.Config {
	config = rest.CopyConfig(config)
	config.Wrap(func(next http.RoundTripper) http.RoundTripper { return restricted{w, next} })
	return config
}

// Omit removes from an object the fields that a write would omit, and returns their paths. A controller that compares a
// wanted object with the stored one needs it, or it would repeat the write indefinitely.
func (w *Watcher) Omit(kind string, object runtime.Object) (omitted []string, _ error) {
	state, _ := w.State()
	if len(state.absent) == 0 {
		return nil, nil
	}
	content, err := runtime.DefaultUnstructuredConverter.ToUnstructured(object)
	if err != nil {
		return nil, err
	}
	for _, f := range state.absent {
		if f.kind == kind && f.onWrite == omit && remove(content, strings.Split(f.path, ".")) {
			omitted = append(omitted, f.path)
		}
	}
	if len(omitted) == 0 {
		return nil, nil
	}
	return omitted, runtime.DefaultUnstructuredConverter.FromUnstructured(content, object)
}

type restricted struct {
	watcher *Watcher
	next    http.RoundTripper
}

// RoundTrip implements [http.RoundTripper].
func (l restricted) RoundTrip(request *http.Request) (*http.Response, error) {
	state, _ := l.watcher.State()
	absent := slices.DeleteFunc(slices.Clone(state.absent), func(f absentField) bool { return !f.canBeSetBy(request) })
	if len(absent) == 0 {
		return l.next.RoundTrip(request)
	}
	body, err := io.ReadAll(request.Body)
	if err := errors.Join(err, request.Body.Close()); err != nil {
		return nil, err
	}
	body, err = withoutFields(body, request.Header.Get("Content-Type"), absent)
	if err != nil {
		return nil, err
	}
	request = request.Clone(request.Context())
	request.GetBody = func() (io.ReadCloser, error) { return io.NopCloser(bytes.NewReader(body)), nil }
	request.Body = io.NopCloser(bytes.NewReader(body))
	request.ContentLength = int64(len(body))
	return l.next.RoundTrip(request)
}

// WrappedRoundTripper lets client-go close the connections of the next transport.
func (l restricted) WrappedRoundTripper() http.RoundTripper { return l.next }

// canBeSetBy reports whether the request writes the part of an object that has the field.
func (f absentField) canBeSetBy(request *http.Request) bool {
	_, path, ours := strings.Cut(request.URL.Path, "/apis/"+v2alpha1.SchemeGroupVersion.String()+"/")
	segments := strings.Split(path, "/")
	if segments[0] == "namespaces" && len(segments) > 2 {
		segments = segments[2:]
	}
	onlyStatus := len(segments) > 2 // RESOURCE/NAME/status
	return ours && request.Body != nil && request.Method != http.MethodDelete && segments[0] == f.resource &&
		(!onlyStatus || strings.HasPrefix(f.path, "status."))
}

// withoutFields removes the fields from an object, a merge patch or a JSON patch.
func withoutFields(body []byte, contentType string, fields []absentField) ([]byte, error) {
	var document any
	if err := utiljson.Unmarshal(body, &document); err != nil {
		return nil, fmt.Errorf("check the request for fields that the CRD lacks: %w", err)
	}
	for _, f := range fields {
		path := strings.Split(f.path, ".")
		wasSet := false
		if operations, ok := document.([]any); ok && contentType == string(types.JSONPatchType) {
			document, wasSet = removeFromPatch(operations, path)
		} else {
			wasSet = remove(document, path)
		}
		if wasSet && f.onWrite != omit {
			return nil, fmt.Errorf("the CRD of %s is outdated and would drop the field %s; %s", f.kind, f.path, Repair)
		}
	}
	return json.Marshal(document)
}

// remove deletes the field at the path from decoded JSON, in each item of a list. It reports whether one was set.
func remove(value any, path []string) (wasSet bool) {
	switch value := value.(type) {
	case []any:
		for _, item := range value {
			wasSet = remove(item, path) || wasSet
		}
	case map[string]any:
		if len(path) > 1 {
			return remove(value[path[0]], path[1:])
		}
		wasSet = value[path[0]] != nil
		delete(value, path[0])
	}
	return wasSet
}

// removeFromPatch is [remove] for the operations of a JSON patch. It keeps tests, which protect against other writers.
func removeFromPatch(operations []any, path []string) (kept []any, wasSet bool) {
	kept = []any{}
	for _, item := range operations {
		operation, _ := item.(map[string]any)
		pointer, _ := operation["path"].(string)
		target := slices.DeleteFunc(strings.Split(pointer, "/")[1:], isIndex)
		switch common := min(len(target), len(path)); {
		case operation["op"] == "test" || !slices.Equal(target[:common], path[:common]):
		case len(target) < len(path):
			wasSet = remove(operation["value"], path[common:]) || wasSet
		default:
			wasSet = wasSet || operation["value"] != nil
			continue
		}
		kept = append(kept, item)
	}
	return kept, wasSet
}

func isIndex(segment string) bool {
	_, err := strconv.Atoi(segment)
	return err == nil || segment == "-"
}
