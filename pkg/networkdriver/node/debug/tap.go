// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package debug

import (
	"context"
	"io"
	"net/http"

	"github.com/cilium/networkdriver/pkg/debugapi"
	"github.com/cilium/networkdriver/pkg/traffic"
)

const tapPath = "/networkdriver/tap"

// Taps streams the frames of pods. Package tap implements it.
type Taps interface {
	Stream(context.Context, traffic.Request, func(traffic.Batch) error) error
}

// ServeTaps adds the route for captures.
func (h *Handler) ServeTaps(taps Taps) {
	h.HandleFunc("POST "+tapPath, func(w http.ResponseWriter, r *http.Request) {
		var request traffic.Request
		write := traffic.Writer(w)
		hasBegun := false
		err := decodeRequest(r, &request)
		if err == nil {
			err = taps.Stream(r.Context(), request, func(b traffic.Batch) error {
				hasBegun = true
				if err := write(b); err != nil {
					return err
				}
				return http.NewResponseController(w).Flush()
			})
		}
		if err != nil && !hasBegun { // A later error means that the client has gone.
			debugapi.WriteJSON(w, http.StatusUnprocessableEntity, debugapi.Error{Message: err.Error()})
		}
	})
}

// Tap copies the stream of frames, which [traffic.Read] reads, until it ends or the context does.
func (c Client) Tap(ctx context.Context, r traffic.Request, to io.Writer) error {
	return c.Stream(ctx, tapPath, r, to)
}
