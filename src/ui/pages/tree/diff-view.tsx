/**
 * A side-by-side diff, with the old text on the left and the new on the right. Changes are marked
 * with + and −, not by color alone.
 */
import { useSignal } from '@preact/signals';
import { useEffect } from 'preact/hooks';
import { formatCount } from '../../format/number-format.js';

interface Line {
  readonly number: number;
  readonly text: string;
}

/** One row of the diff. An unchanged line appears on both sides. */
interface LinePair {
  readonly old?: Line;
  readonly new?: Line;
  readonly isSame: boolean;
}

/** Number of unchanged lines shown around each change. */
const CONTEXT_LINES = 3;

export function DiffView({ before, after }: { readonly before: string; readonly after: string }) {
  const pairs = useSignal<readonly LinePair[] | undefined>(undefined);
  useEffect(() => {
    let isCurrent = true;
    void computeLinePairs(before, after).then((result) => {
      if (isCurrent) pairs.value = result;
    });
    return () => {
      isCurrent = false;
    };
  }, [before, after]);
  if (pairs.value === undefined) return <p class="faint">Comparing …</p>;
  if (pairs.value.every(({ isSame }) => isSame)) return <p class="faint">No differences.</p>;
  return (
    <div class="difference">
      {collapseUnchanged(pairs.value).map((item) =>
        typeof item === 'number' ? (
          <p key={`same ${item}`}>{formatCount(item, 'unchanged line')}</p>
        ) : (
          <PairLine key={`${item.old?.number} ${item.new?.number}`} pair={item} />
        ),
      )}
    </div>
  );
}

function PairLine({ pair }: { readonly pair: LinePair }) {
  const { old, new: newLine, isSame } = pair;
  return (
    <div>
      <DiffSide line={old} kind={isSame ? 'same' : 'old'} />
      <DiffSide line={newLine} kind={isSame ? 'same duplicate' : 'new'} />
    </div>
  );
}

const DIFF_MARKERS = { same: ' ', 'same duplicate': ' ', old: '−', new: '+' } as const;

interface DiffSideProps {
  readonly line: Line | undefined;
  readonly kind: keyof typeof DIFF_MARKERS;
}

function DiffSide({ line, kind }: DiffSideProps) {
  if (line === undefined) return <span class="side none" />;
  const Text = kind === 'old' ? 'del' : kind === 'new' ? 'ins' : 'span';
  return (
    <span class={`side ${kind}`}>
      <i>{line.number}</i>
      <b>{DIFF_MARKERS[kind]}</b>
      <Text>{line.text}</Text>
    </span>
  );
}

/**
 * Computes the rows of the diff. The diff library is loaded lazily, since only this view needs it.
 */
async function computeLinePairs(oldText: string, newText: string): Promise<readonly LinePair[]> {
  const { diffLines } = await import('diff');
  const pairs: LinePair[] = [];
  let [oldNumber, newNumber] = [0, 0];
  let removed: Line[] = [];
  const flush = (added: readonly Line[] = []) => {
    for (let i = 0; i < Math.max(removed.length, added.length); i++) {
      const [left, right] = [removed[i], added[i]];
      pairs.push({ ...(left && { old: left }), ...(right && { new: right }), isSame: false });
    }
    removed = [];
  };
  for (const part of diffLines(oldText, newText)) {
    const lines = part.value.replace(/\n$/, '').split('\n');
    if (part.removed) removed = lines.map((text) => ({ number: ++oldNumber, text }));
    else if (part.added) flush(lines.map((text) => ({ number: ++newNumber, text })));
    else {
      flush();
      for (const text of lines)
        pairs.push({
          old: { number: ++oldNumber, text },
          new: { number: ++newNumber, text },
          isSame: true,
        });
    }
  }
  flush();
  return pairs;
}

/** Replaces each long run of unchanged lines with its length. */
function collapseUnchanged(pairs: readonly LinePair[]): readonly (LinePair | number)[] {
  const isNearChange = (i: number) =>
    pairs
      .slice(Math.max(0, i - CONTEXT_LINES), i + CONTEXT_LINES + 1)
      .some(({ isSame }) => !isSame);
  const items: (LinePair | number)[] = [];
  let hiddenLineCount = 0;
  pairs.forEach((pair, i) => {
    if (isNearChange(i)) {
      if (hiddenLineCount > 0) items.push(hiddenLineCount);
      hiddenLineCount = 0;
      items.push(pair);
    } else hiddenLineCount++;
  });
  if (hiddenLineCount > 0) items.push(hiddenLineCount);
  return items;
}
