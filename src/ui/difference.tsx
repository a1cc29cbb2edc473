/**
 * A side-by-side diff, with the old text on the left and the new on the right. Changes are marked
 * with + and −, not by color alone.
 */
import { useSignal } from '@preact/signals';
import { useEffect } from 'preact/hooks';

interface Line {
  readonly number: number;
  readonly text: string;
}

/** One row of the diff. An unchanged line appears on both sides. */
interface Pair {
  readonly old?: Line;
  readonly new?: Line;
  readonly isSame: boolean;
}

/** Number of unchanged lines shown around each change. */
const AROUND = 3;

export function Difference({ before, after }: { readonly before: string; readonly after: string }) {
  const pairs = useSignal<readonly Pair[] | undefined>(undefined);
  useEffect(() => {
    let isWanted = true;
    void pairsOf(before, after).then((found) => {
      if (isWanted) pairs.value = found;
    });
    return () => {
      isWanted = false;
    };
  }, [before, after]);
  if (pairs.value === undefined) return <p class="faint">Comparing …</p>;
  if (pairs.value.every(({ isSame }) => isSame)) return <p class="faint">No differences.</p>;
  return (
    <div class="difference">
      {shortened(pairs.value).map((piece) =>
        typeof piece === 'number' ? (
          <p key={`same ${piece}`}>{piece} unchanged lines</p>
        ) : (
          <PairLine key={`${piece.old?.number} ${piece.new?.number}`} pair={piece} />
        ),
      )}
    </div>
  );
}

function PairLine({ pair }: { readonly pair: Pair }) {
  const { old, new: fresh, isSame } = pair;
  return (
    <div>
      <Side line={old} kind={isSame ? 'same' : 'old'} />
      <Side line={fresh} kind={isSame ? 'same again' : 'new'} />
    </div>
  );
}

const SIGNS = { same: ' ', 'same again': ' ', old: '−', new: '+' } as const;

interface Shown {
  readonly line: Line | undefined;
  readonly kind: keyof typeof SIGNS;
}

function Side({ line, kind }: Shown) {
  if (line === undefined) return <span class="side none" />;
  const Text = kind === 'old' ? 'del' : kind === 'new' ? 'ins' : 'span';
  return (
    <span class={`side ${kind}`}>
      <i>{line.number}</i>
      <b>{SIGNS[kind]}</b>
      <Text>{line.text}</Text>
    </span>
  );
}

/**
 * Computes the rows of the diff. The diff library is loaded lazily, since only this view needs it.
 */
async function pairsOf(before: string, after: string): Promise<readonly Pair[]> {
  const { diffLines } = await import('diff');
  const pairs: Pair[] = [];
  let [old, fresh] = [0, 0];
  let removed: Line[] = [];
  const flush = (added: readonly Line[] = []) => {
    for (let i = 0; i < Math.max(removed.length, added.length); i++) {
      const [left, right] = [removed[i], added[i]];
      pairs.push({ ...(left && { old: left }), ...(right && { new: right }), isSame: false });
    }
    removed = [];
  };
  for (const part of diffLines(before, after)) {
    const lines = part.value.replace(/\n$/, '').split('\n');
    if (part.removed) removed = lines.map((text) => ({ number: ++old, text }));
    else if (part.added) flush(lines.map((text) => ({ number: ++fresh, text })));
    else {
      flush();
      for (const text of lines)
        pairs.push({ old: { number: ++old, text }, new: { number: ++fresh, text }, isSame: true });
    }
  }
  flush();
  return pairs;
}

/** Replaces each long run of unchanged lines with its length. */
function shortened(pairs: readonly Pair[]): readonly (Pair | number)[] {
  const isNear = (i: number) =>
    pairs.slice(Math.max(0, i - AROUND), i + AROUND + 1).some(({ isSame }) => !isSame);
  const pieces: (Pair | number)[] = [];
  let hidden = 0;
  pairs.forEach((pair, i) => {
    if (isNear(i)) {
      if (hidden > 0) pieces.push(hidden);
      hidden = 0;
      pieces.push(pair);
    } else hidden++;
  });
  if (hidden > 0) pieces.push(hidden);
  return pieces;
}
