/** What the tree and the search show of locks and groups, with links to their pages. */
import type { FoundQueues, QueuePanel } from '../../../common/model/ui-queue-views.js';
import { Icon } from '../../components/status-icons.js';
import { formatInteger } from '../../format/number-format.js';
import { buildHref } from '../../router.js';
import {
  ContenderTable,
  formatKeyState,
  formatQueueState,
  getKeyIcon,
  getQueueIcon,
  KIND_NAMES,
  LastRunProperties,
  toQueueHref,
} from './queue-display.js';

export function QueueCard({ queue }: { readonly queue: QueuePanel }) {
  const { path, kind, contenders, holderCount, waiterCount, lastRun, key } = queue;
  const hiddenCount = holderCount + waiterCount - contenders.length;
  return (
    <section class="card" aria-label={KIND_NAMES[kind]}>
      <div class="head">
        <h2>
          {KIND_NAMES[kind]} <bdi>{path}</bdi>
        </h2>
        <p class="faint">{formatQueueState(queue)}</p>
        <a href={toQueueHref(path, { find: key?.key })}>
          {kind === 'group' ? 'Participants and keys' : 'Holders and waiters'}
          <Icon name="next" />
        </a>
      </div>
      {key ? (
        <p>
          <Icon name={getKeyIcon(key)} /> The key <bdi>{key.key}</bdi>:{' '}
          <bdi>{formatKeyState(key)}</bdi>
        </p>
      ) : (
        contenders.length > 0 && <ContenderTable queue={queue} rows={contenders} from={0} />
      )}
      {!key && hiddenCount > 0 && <p class="faint">and {formatInteger(hiddenCount)} more</p>}
      {lastRun && <LastRunProperties run={lastRun} />}
    </section>
  );
}

export function QueueResults({
  found,
  text,
}: {
  readonly found: FoundQueues;
  readonly text: string;
}) {
  const { queues, keys, hasMore } = found;
  if (queues.length === 0) return null;
  return (
    <section>
      <h2>Locks and groups</h2>
      <ul class="matches">
        {keys.map((it) => (
          <li key={`${it.path} ${it.key}`}>
            <Icon name={getKeyIcon(it)} />
            <a href={toQueueHref(it.path, { find: it.key })}>
              <bdi>{it.key}</bdi>
            </a>
            <bdi class="faint">{`key of ${it.path}, ${formatKeyState(it)}`}</bdi>
          </li>
        ))}
        {queues.map((it) => (
          <li key={it.path}>
            <Icon name={getQueueIcon(it)} />
            <a href={toQueueHref(it.path)}>
              <bdi>{it.path}</bdi>
            </a>
            <span class="faint">{`${it.kind}, ${formatQueueState(it)}`}</span>
          </li>
        ))}
      </ul>
      {hasMore && (
        <p class="pages">
          <a href={buildHref('locks', [], { find: text })}>More locks and groups</a>
        </p>
      )}
    </section>
  );
}
