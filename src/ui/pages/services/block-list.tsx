/** The blocked IDs of a service. They have no instance, so the instance table cannot list them. */
import type { ServicePageView } from '../../../common/model/ui-views.js';
import { formatCommand } from '../../components/cli-command.js';
import { ActionButton } from '../../components/confirm-dialog.js';
import { OverrideNote } from '../../components/instance-state.js';
import { liftOverrides } from '../../components/override-writes.js';
import { formatInteger } from '../../format/number-format.js';

export function BlockList({ view }: { readonly view: ServicePageView }) {
  const { service, blocks, totalBlocks, frame } = view;
  if (totalBlocks === 0) return null;
  return (
    <section class="card">
      <h2>Blocked from registering</h2>
      <table class="blocks">
        <tbody>
          {blocks.map(({ id, override }) => (
            <tr key={id}>
              <th scope="row">
                <bdi>{id}</bdi>
                <OverrideNote override={override} />
              </th>
              <td class="actions">
                {frame.may.operate && (
                  <ActionButton
                    onClick={() =>
                      void liftOverrides(service.name, new Map([[id, override.revision]]), 'block')
                    }
                  >
                    Unblock<span class="visually-hidden"> {id}</span>
                  </ActionButton>
                )}
              </td>
            </tr>
          ))}
        </tbody>
      </table>
      {totalBlocks > blocks.length && (
        <p class="pages">
          {blocks.length} of {formatInteger(totalBlocks)} shown. To list all, run{' '}
          <code>{formatCommand(['services', 'show', service.name])}</code>
        </p>
      )}
    </section>
  );
}
