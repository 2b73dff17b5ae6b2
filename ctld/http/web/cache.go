package web

import (
	"context"
	"time"
)

const (
	// renderShare is the inverse of the share of time that may be spent on rendering.
	renderShare = 10
	// renderBurst is how much rendering may exceed that share before the cache is used.
	renderBurst = 2 * time.Second
	// maxCacheAge is the age at which a body is rendered again even during a flood of requests.
	maxCacheAge = 10 * time.Second
)

// renderCache bounds the cost of responses that are computed from the whole state. It renders one
// body at a time. Each request gets a fresh body until rendering takes more than its share of the
// time; from then on bodies are reused.
type renderCache struct {
	turn   chan struct{} // semaphore of size 1, held while rendering
	spent  bucket        // rendering time, multiplied by renderShare
	bodies map[cacheKey]cachedBody
}

// cacheKey holds everything besides the state that a response depends on.
type cacheKey struct {
	path    string
	private string // PrivateData categories that apply
	gzip    bool
}

type cachedBody struct {
	data       []byte
	renderedAt time.Time
}

func newRenderCache() *renderCache {
	return &renderCache{turn: make(chan struct{}, 1), bodies: map[cacheKey]cachedBody{}}
}

// get returns the result of render, or of a recent call of it for the same key. It returns the error of
// ctx if that is done before it is the caller's turn.
func (c *renderCache) get(ctx context.Context, key cacheKey, render func() ([]byte, error)) ([]byte, error) {
	select {
	case c.turn <- struct{}{}:
		defer func() { <-c.turn }()
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	start := time.Now()
	overBudget := c.spent.add(start, 0) > renderBurst*renderShare
	if body, ok := c.bodies[key]; ok && overBudget && start.Sub(body.renderedAt) < maxCacheAge {
		return body.data, nil
	}
	data, err := render()
	end := time.Now()
	if !overBudget { // otherwise a long flood would keep the cache in use long after it ends
		c.spent.add(end, end.Sub(start)*renderShare)
	}
	if err != nil {
		return nil, err
	}
	c.bodies[key] = cachedBody{data: data, renderedAt: end}
	return data, nil
}
