package faults

import (
	"context"
	"fmt"
	"time"

	"github.com/jackc/pgx/v5"

	"conformance/harness/must"
	"conformance/harness/process"
)

// bare is a client of PostgreSQL alone: it inserts a row and commits, once a millisecond, and never asks twice for the same
// slot. Its longest pause is PostgreSQL's own; its losses would be PostgreSQL's too.
type bare struct {
	url, table string
	cancel     context.CancelFunc
	ended      chan struct{}

	acknowledged map[int64]bool
	unanswered   int
	longest      time.Duration
}

func startBare(ctx context.Context, url string) (b *bare, err error) {
	defer must.Return(&err)
	b = &bare{url: url, table: fmt.Sprintf("bare_%d", time.Now().UnixNano()), ended: make(chan struct{}),
		acknowledged: map[int64]bool{}}
	conn := must.Get(pgx.Connect(ctx, url))
	defer conn.Close(ctx)
	must.Get(conn.Exec(ctx, "CREATE TABLE "+b.table+" (slot BIGINT PRIMARY KEY, body BYTEA)"))
	ctx, b.cancel = context.WithCancel(ctx)
	go b.insert(ctx)
	return b, nil
}

func (b *bare) stop() {
	b.cancel()
	<-b.ended
}

func (b *bare) insert(ctx context.Context) {
	defer close(b.ended)
	var conn *pgx.Conn
	last := time.Now()
	for slot := int64(1); ctx.Err() == nil; slot++ {
		next := time.Now().Add(time.Millisecond)
		// The backends of a killed primary must not respond.
		limited, cancel := context.WithTimeout(context.Background(), time.Second)
		var err error
		if conn == nil {
			conn, err = pgx.Connect(limited, b.url)
		}
		if err == nil {
			_, err = conn.Exec(limited, "INSERT INTO "+b.table+" VALUES ($1, $2)", slot, make([]byte, 256))
		}
		switch {
		case err == nil:
			b.acknowledged[slot] = true
			b.longest, last = max(b.longest, time.Since(last)), time.Now()
		case conn != nil:
			b.unanswered++
			// pgx must not cancel a statement that may have committed.
			conn.Close(limited)
			conn = nil
		}
		cancel()
		process.Pause(ctx, time.Until(next))
	}
	if conn != nil {
		conn.Close(context.Background())
	}
}

// judge ends the client, looks for every row that was acknowledged, and gives the longest pause.
func (b *bare) judge(ctx context.Context) (longest time.Duration, err error) {
	defer must.Return(&err)
	b.stop()
	conn := must.Get(pgx.Connect(ctx, b.url))
	defer conn.Close(ctx)
	for _, slot := range must.Get(pgx.CollectRows(must.Get(conn.Query(ctx, "SELECT slot FROM "+b.table)),
		pgx.RowTo[int64])) {
		delete(b.acknowledged, slot)
	}
	if len(b.acknowledged) > 0 {
		return 0, fmt.Errorf("PostgreSQL itself has lost rows whose commit it had acknowledged: %v", b.acknowledged)
	}
	must.Get(conn.Exec(ctx, "DROP TABLE "+b.table))
	return b.longest, nil
}
