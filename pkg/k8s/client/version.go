// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package client

import (
	"context"
	"fmt"
	"log/slog"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/version"
	"k8s.io/client-go/discovery"

	"github.com/cilium/networkdriver/pkg/concurrency"
	"github.com/cilium/networkdriver/pkg/logging"
)

// WaitForVersion polls the API server until it reports its version. It returns an error if ctx is canceled or the
// version is older than the parameter needed, which has the form 1.34.
func WaitForVersion(ctx context.Context, server discovery.ServerVersionInterface, needed string, log *slog.Logger) (*version.Version, error) {
	least, err := version.ParseGeneric(needed)
	if err != nil {
		return nil, fmt.Errorf("parse the minimum Kubernetes version: %w", err)
	}
	delays := concurrency.NewBackoff(time.Second, 30*time.Second)
	var failing logging.Problems[metav1.StatusReason]
	for {
		info, err := server.ServerVersion()
		if err == nil {
			found, err := version.ParseGeneric(info.GitVersion)
			if err != nil {
				return nil, fmt.Errorf("version %q of the API server: %w", info.GitVersion, err)
			}
			if !found.AtLeast(least) {
				return nil, fmt.Errorf("the API server runs Kubernetes %s, which is too old: at least %s is needed", found, needed)
			}
			return found, nil
		}
		delay := delays.Next()
		log.Log(ctx, failing.Level(apierrors.ReasonForError(err), slog.LevelWarn), "Kubernetes API does not answer yet",
			"error", err, "retryAfter", delay.Round(time.Second))
		if !concurrency.Sleep(ctx, delay) {
			return nil, fmt.Errorf("ask the API server for its version: %w", ctx.Err())
		}
	}
}
