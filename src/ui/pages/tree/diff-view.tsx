/**
 * A side-by-side diff, with the old value on the left and the new on the right. Changes are marked
 * with + and −, not by color alone. If it cannot show the changes, it says so.
 */
import { useSignal } from '@preact/signals';
import { useMemo } from 'preact/hooks';
import { describeSize } from '../../../common/format/units.js';
import { formatCount } from '../../format/number-format.js';
import { computeDiffRows, type Line, type LinePair } from './line-diff.js';
import { type Contents, isSameContents } from './value-text.js';

/** Number of rows that are rendered at a time. */
const PAGE_ROWS = 500;

export function DiffView({ before, after }: Readonly<Record<'before' | 'after', Contents>>) {
  if (isSameContents(before, after)) return <p class="faint">No differences.</p>;
  if (typeof before === 'string' && typeof after === 'string')
    return <TextDiff before={before} after={after} />;
  return (
    <p>
      The values differ, and binary data cannot be compared by line. Before:{' '}
      {describeContents(before)}. After: {describeContents(after)}.
    </p>
  );
}

function describeContents(contents: Contents): string {
  const size = describeSize(new Blob([contents]).size);
  return `${size} of ${typeof contents === 'string' ? 'text' : 'binary data'}`;
}

type Texts = Readonly<Record<'before' | 'after', string>>;

function TextDiff({ before, after }: Texts) {
  const rows = useMemo(() => computeDiffRows(before, after), [before, after]);
  const rowsMax = useSignal(PAGE_ROWS);
  if (rows === undefined) return <BothTexts before={before} after={after} />;
  const showMore = () => {
    rowsMax.value += PAGE_ROWS;
  };
  return (
    <>
      <div class="difference">
        {rows
          .slice(0, rowsMax.value)
          .map((row, i) =>
            typeof row === 'number' ? (
              <p key={`${i} ${row}`}>{formatCount(row, 'unchanged line')}</p>
            ) : (
              <PairLine key={`${row.old?.number}:${row.new?.number}`} pair={row} />
            ),
          )}
      </div>
      {rows.length > rowsMax.value && (
        <p>
          The diff has {formatCount(rows.length - rowsMax.value, 'more row')}.{' '}
          <button type="button" onClick={showMore}>
            Show more
          </button>
        </p>
      )}
    </>
  );
}

/** Textareas hold the values, because a browser lays out long texts faster there. */
function BothTexts({ before, after }: Texts) {
  return (
    <>
      <p>
        <b>No diff is available</b>, because too many lines differ. These are the complete values:
      </p>
      <div class="sides">
        <textarea class="code" aria-label="Before" readOnly rows={12} value={before} />
        <textarea class="code" aria-label="After" readOnly rows={12} value={after} />
      </div>
    </>
  );
}

function PairLine({ pair }: { readonly pair: LinePair }) {
  const { old, new: newLine, isSame } = pair;
  const showsEnding = old !== undefined && newLine !== undefined && old.ending !== newLine.ending;
  return (
    <div>
      <DiffSide line={old} kind={isSame ? 'same' : 'old'} showsEnding={showsEnding} />
      <DiffSide line={newLine} kind={isSame ? 'same duplicate' : 'new'} showsEnding={showsEnding} />
    </div>
  );
}

const DIFF_MARKERS = { same: ' ', 'same duplicate': ' ', old: '−', new: '+' } as const;
const ENDING_NAMES: Readonly<Record<string, string>> = {
  '': 'no line break',
  '\n': 'LF',
  '\r\n': 'CRLF',
};

interface DiffSideProps {
  readonly line: Line | undefined;
  readonly kind: keyof typeof DIFF_MARKERS;
  /** Whether to name the line break, which is otherwise invisible. */
  readonly showsEnding: boolean;
}

function DiffSide({ line, kind, showsEnding }: DiffSideProps) {
  if (line === undefined) return <span class="side none" />;
  const Text = kind === 'old' ? 'del' : kind === 'new' ? 'ins' : 'span';
  return (
    <span class={`side ${kind}`}>
      <i>{line.number}</i>
      <b>{DIFF_MARKERS[kind]}</b>
      <Text>
        {line.text}
        {showsEnding && <i> ({ENDING_NAMES[line.ending]})</i>}
      </Text>
    </span>
  );
}
