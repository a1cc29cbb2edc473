package rollcall

import (
	"math/bits"
	"math/rand/v2"
)

// A weightedSet samples endpoints in proportion to their weights. It is a Fenwick tree, so that
// adding, removing and sampling take logarithmic time.
type weightedSet struct {
	endpoints []*endpoint
	// sums[i] is the weight of the endpoints from index i&(i+1) to i.
	sums  []int64
	total int64
}

func (s *weightedSet) add(e *endpoint) {
	e.slot = len(s.endpoints)
	sum := e.weight
	for i := e.slot - 1; i >= e.slot&(e.slot+1); i = i&(i+1) - 1 {
		sum += s.sums[i]
	}
	s.endpoints, s.sums, s.total = append(s.endpoints, e), append(s.sums, sum), s.total+e.weight
}

// remove moves the last endpoint into the slot of e.
func (s *weightedSet) remove(e *endpoint) {
	n := len(s.endpoints) - 1
	last := s.endpoints[n]
	for i := e.slot; i < n; i |= i + 1 {
		s.sums[i] += last.weight - e.weight
	}
	s.endpoints[e.slot], last.slot = last, e.slot
	s.endpoints[n] = nil
	s.endpoints, s.sums, s.total = s.endpoints[:n], s.sums[:n], s.total-e.weight
}

// at returns the endpoint that covers a position from 0 to total-1.
func (s *weightedSet) at(position int64) *endpoint {
	index := 0
	for step := 1 << bits.Len(uint(len(s.sums))); step > 0; step >>= 1 {
		if next := index + step; next <= len(s.sums) && s.sums[next-1] <= position {
			index, position = next, position-s.sums[next-1]
		}
	}
	return s.endpoints[index]
}

// sample returns a random endpoint that isUsable accepts, or nil if there is none. It scans the
// set only if several samples in a row are rejected.
func (s *weightedSet) sample(isUsable func(*endpoint) bool) *endpoint {
	for try := 0; try < 4 && s.total > 0; try++ {
		if e := s.at(rand.Int64N(s.total)); isUsable(e) {
			return e
		}
	}
	var picked *endpoint
	var total int64
	for _, e := range s.endpoints {
		if isUsable(e) {
			if total += e.weight; rand.Int64N(total) < e.weight {
				picked = e
			}
		}
	}
	return picked
}

func (s *weightedSet) hasAtLeast(count int, isUsable func(*endpoint) bool) bool {
	for i := 0; i < len(s.endpoints) && count > 0; i++ {
		if isUsable(s.endpoints[i]) {
			count--
		}
	}
	return count == 0
}
