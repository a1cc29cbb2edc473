package rollcall

import "math/bits"

// hash32 returns the MurmurHash3_x86_32 hash of text, by which all SDKs assign a key to a side of a
// split.
func hash32(text string, seed uint32) uint32 {
	hash := seed
	for rest := text; rest != ""; {
		var block uint32
		size := min(len(rest), 4)
		for i := range size {
			block |= uint32(rest[i]) << (8 * i)
		}
		hash ^= bits.RotateLeft32(block*0xcc9e2d51, 15) * 0x1b873593
		if size == 4 {
			hash = bits.RotateLeft32(hash, 13)*5 + 0xe6546b64
		}
		rest = rest[size:]
	}
	hash ^= uint32(len(text))
	hash = (hash ^ hash>>16) * 0x85ebca6b
	hash = (hash ^ hash>>13) * 0xc2b2ae35
	return hash ^ hash>>16
}
