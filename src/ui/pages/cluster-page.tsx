/** The Cluster page: member health, failure tolerance and client sessions. */

import { shellCommand } from '../../common/lib/shell-quote.js';
import type { ClusterView, MemberRow } from '../../common/model/ui-views.js';
import { Command } from '../components/cli-command.js';
import { ActionButton } from '../components/confirm-dialog.js';
import { Stat } from '../components/health-display.js';
import { RegionsCard } from '../components/regions-card.js';
import { Icon } from '../components/status-icons.js';
import { Age } from '../components/time-display.js';
import { useView } from '../data/view-feed.js';
import { formatCount, formatInteger } from '../format/number-format.js';
import { buildHref, currentRoute } from '../router.js';
import { Loading } from './overview-page.js';
import { confirmRevokeSession } from './session-revocation.js';

export function ClusterPage() {
  const { view } = useView('cluster', { after: currentRoute.value.query.after });
  if (view === undefined) return <Loading />;
  const { members, failureTolerance, totals } = view;
  const unhealthyMembers = members.filter(({ isHealthy }) => !isHealthy);
  return (
    <>
      <div class="head cluster-head">
        <h1>Cluster</h1>
        <p class={unhealthyMembers.length > 0 ? 'tolerance unhealthy' : 'tolerance'}>
          <Icon name={unhealthyMembers.length > 0 ? 'risk' : 'healthy'} /> {failureTolerance}
        </p>
      </div>
      <ul class="members">
        {members.map((member) => (
          <MemberCard key={member.name} member={member} />
        ))}
      </ul>
      {unhealthyMembers.some((member) => !member.mayBeRestarting && !member.isUnconfirmed) && (
        <RecoveryHelp view={view} />
      )}
      {view.regions && <RegionsCard regions={view.regions} />}
      {view.tokenWarning !== undefined && (
        <section class="card help">
          <h2>Expiring tokens</h2>
          <p>{view.tokenWarning}</p>
        </section>
      )}
      {totals && (
        <dl class="numbers">
          <Stat
            name={totals.sessions === 1 ? 'session' : 'sessions'}
            value={formatInteger(totals.sessions)}
          />
          <Stat name="nodes" value={formatInteger(totals.nodes)} />
          <Stat name="watches on this member" value={formatInteger(totals.watches)} />
        </dl>
      )}
      <Sessions view={view} />
    </>
  );
}

/**
 * Suggests next steps for unhealthy members. Without a leader no member can be removed, so only
 * restarting a member or recovering from the disks restores the cluster.
 */
function RecoveryHelp({ view }: { readonly view: ClusterView }) {
  const unreachableNames = view.members
    .filter(({ isAbsent, mayBeRestarting }) => isAbsent && !mayBeRestarting)
    .map(({ name }) => name);
  const hasLeader = view.frame.leaderlessSince === 0;
  if (unreachableNames.length === 0) {
    return (
      <section class="card help">
        <h2>What to do</h2>
        <p>
          {!view.members.some(({ isAbsent }) => isAbsent) && 'All members are responding. '}
          {!hasLeader &&
            'If they do not elect a leader within a few seconds, they cannot reach each other. '}
          This command checks their disks, clocks and connectivity:
        </p>
        <Command text="rollcall doctor" />
      </section>
    );
  }
  return (
    <section class="card help">
      <h2>What to do</h2>
      <p>
        Usually the process is down, and catches up automatically when restarted. On the host of{' '}
        {unreachableNames.join(' and ')}:
      </p>
      <Command text="systemctl status rollcall" />
      {hasLeader ? (
        <>
          <p>If that host is permanently lost, remove the member before adding a replacement:</p>
          <Command text={shellCommand`rollcall members remove ${unreachableNames[0]!}`} />
        </>
      ) : (
        <>
          <p>
            Only if a majority of the disks are permanently lost, recover from the remaining
            members:
          </p>
          <Command text="rollcall recover --help" />
        </>
      )}
    </section>
  );
}

function MemberCard({ member }: { readonly member: MemberRow }) {
  const { name, address, role, isHealthy, issue, version, behind } = member;
  return (
    <li class={`card ${isHealthy ? '' : 'unhealthy'}`}>
      <h2>
        <Icon name={isHealthy ? 'healthy' : 'broken'} />
        {name} <span>{role}</span>
      </h2>
      {issue !== '' && <p>{issue}</p>}
      <p class="faint">
        <span class="code">{address}</span>
        <br />
        {version}
        {behind !== undefined &&
          (behind === 0 ? ', up to date' : `, ${formatCount(behind, 'change')} behind`)}
      </p>
    </li>
  );
}

function Sessions({ view }: { readonly view: ClusterView }) {
  const { sessions, hasMoreSessions, accessNotice, frame } = view;
  const isFirstPage = !currentRoute.value.query.after;
  if (accessNotice !== '') return <p class="faint">{accessNotice}</p>;
  if (sessions.length === 0 && isFirstPage)
    return <p class="faint">There are no sessions in the namespace {frame.namespace}.</p>;
  return (
    <section>
      <h2>Sessions</h2>
      <table>
        <thead>
          <tr>
            <th>Client</th>
            <th class="wide">Session</th>
            <th class="wide">Member</th>
            <th class="wide">Opened</th>
            <th class="number">Owns</th>
            <th>
              <span class="visually-hidden">Actions</span>
            </th>
          </tr>
        </thead>
        <tbody>
          {sessions.map((session) => (
            <tr key={session.id}>
              <th scope="row">
                <bdi>{session.label || 'unnamed'}</bdi>
                {session.isDetached && <span class="faint"> disconnected: expires soon</span>}
              </th>
              <td class="wide code">{session.name}</td>
              <td class="wide">{session.member}</td>
              <td class="wide faint">
                <Age of={session.opened} key={session.opened} /> ago
              </td>
              <td class="number">{formatCount(session.nodes, 'node')}</td>
              <td class="actions">
                {frame.may.operate && (
                  <ActionButton onClick={() => confirmRevokeSession(session)}>
                    Revoke
                    <span class="visually-hidden">
                      {' '}
                      the session of {session.label || session.name}
                    </span>
                  </ActionButton>
                )}
              </td>
            </tr>
          ))}
        </tbody>
      </table>
      {(hasMoreSessions || !isFirstPage) && (
        <p class="pages">
          {!isFirstPage && <a href={buildHref('cluster')}>First page</a>}
          {hasMoreSessions && (
            <>
              <span>There are more sessions.</span>
              <a href={buildHref('cluster', [], { after: String(sessions.at(-1)!.id) })}>Next</a>
            </>
          )}
        </p>
      )}
    </section>
  );
}
