/** The primary of a service, the other instances that claim the role, and their promotion. */
import { Fragment } from 'preact';
import type { PrimarySummary, ServicePageView } from '../../../common/model/ui-views.js';
import { formatCommand } from '../../components/cli-command.js';
import { showConfirmDialog } from '../../components/confirm-dialog.js';
import { apiPath, sendJson } from '../../data/api-client.js';
import { formatInteger } from '../../format/number-format.js';
import { buildHref } from '../../router.js';

interface PrimaryCardProps {
  readonly service: string;
  readonly primary: PrimarySummary;
}

export function PrimaryCard({ service, primary }: PrimaryCardProps) {
  const { current, isServed, otherIds, totalOthers } = primary;
  const toLink = (id: string) => (
    <a href={buildHref('services', [service], { find: id, open: id })}>
      <bdi>{id}</bdi>
    </a>
  );
  return (
    <section class="card help">
      <h2>Primary</h2>
      {current === undefined ? (
        <p>No registered instance is the primary.</p>
      ) : (
        <p>
          {toLink(current)} is the primary{isServed ? '' : ', but receives no traffic'}.
        </p>
      )}
      {totalOthers > 0 && (
        <p>
          With the tag, but without the role:{' '}
          {otherIds.map((id, i) => (
            <Fragment key={id}>
              {i > 0 && ', '}
              {toLink(id)}
            </Fragment>
          ))}
          {totalOthers > otherIds.length && (
            <>
              {' and '}
              <a href={buildHref('services', [service], { find: 'primary' })}>
                {formatInteger(totalOthers - otherIds.length)} more
              </a>
            </>
          )}
        </p>
      )}
    </section>
  );
}

export function confirmPromote({ service: { name }, primary }: ServicePageView, id: string): void {
  const replaced = primary?.current;
  showConfirmDialog({
    title: `Promote ${name}/${id}`,
    body: (
      <p>
        {replaced !== undefined && <b>It replaces {replaced}. </b>}
        Callers of the primary go only to this instance ID, until another one is promoted or gains
        the tag. Make sure that it has the latest data. Do not promote if a check decides the
        primary, as with Redis Sentinel.
      </p>
    ),
    needsReason: () => true,
    command: ({ reason }) =>
      formatCommand(['promote', `${name}/${id}`], { reason: reason || 'REASON' }),
    button: `Promote ${id}`,
    isDestructive: true,
    execute: async ({ reason }) => {
      const body = { id, reason, expectedPrimary: replaced ?? '' };
      await sendJson('PUT', apiPath(['services', name, 'primary']), body);
      return { text: `${name}/${id} was promoted.` };
    },
  });
}
