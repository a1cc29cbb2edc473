package rollcall

import (
	"math/rand/v2"
	"testing"
)

func TestWeightedSetCoversEachPositionOnceAfterAnyChanges(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	var set weightedSet
	weights := map[*endpoint]int64{}
	for range 2000 {
		if len(weights) > 0 && random.IntN(60) < len(weights) {
			e := set.endpoints[random.IntN(len(weights))]
			set.remove(e)
			delete(weights, e)
		} else {
			e := &endpoint{weight: 1 + random.Int64N(5)}
			set.add(e)
			weights[e] = e.weight
		}
		covered := map[*endpoint]int64{}
		for position := range set.total {
			covered[set.at(position)]++
		}
		for e, weight := range weights {
			if covered[e] != weight || len(covered) != len(weights) {
				t.Fatalf("an endpoint of weight %d covers %d positions", weight, covered[e])
			}
		}
	}
}

func TestHash32MatchesTheNodeSDK(t *testing.T) {
	for text, want := range map[string]uint32{
		"":           415870660,
		"a":          3990715943,
		"ab":         4264175359,
		"abc":        940791465,
		"abcd":       1425861819,
		"user-12345": 3853654168,
		"Zoë 世界":     1965620111,
	} {
		if got := hash32(text, 7); got != want {
			t.Errorf("the hash of %q is %d, want %d", text, got, want)
		}
	}
}
