/** The Cluster page: member health, failure tolerance and client sessions. */
import type { ClusterView, MemberRow } from '../model/ui-views.js';
import { askEndSession } from './actions.js';
import { Command, command } from './commands.js';
import { Act } from './confirm-dialog.js';
import { see } from './feed.js';
import { Figure } from './health.js';
import { counted, whole } from './numbers.js';
import { Loading } from './overview.js';
import { Sign } from './status-icons.js';
import { Age } from './times.js';

export function ClusterPage() {
  const { view } = see('cluster', {});
  if (view === undefined) return <Loading />;
  const { members, survival, sessionsInAll, nodes, watches } = view;
  const ill = members.filter(({ isWell }) => !isWell);
  return (
    <>
      <div class="head of-members">
        <h1>Cluster</h1>
        <p class={ill.length > 0 ? 'survival ill' : 'survival'}>
          <Sign name={ill.length > 0 ? 'risk' : 'well'} /> {survival}
        </p>
      </div>
      {view.unseen !== '' && <p class="faint">{view.unseen}</p>}
      <ul class="members">
        {members.map((member) => (
          <Member key={member.name} member={member} />
        ))}
      </ul>
      {ill.length > 0 && <WhatToDo view={view} />}
      {view.tokenWarning !== undefined && (
        <section class="card help">
          <h2>Expiring tokens</h2>
          <p>{view.tokenWarning}</p>
        </section>
      )}
      <dl class="numbers">
        <Figure name={sessionsInAll === 1 ? 'session' : 'sessions'} value={whole(sessionsInAll)} />
        <Figure name="nodes" value={whole(nodes)} />
        <Figure name="watches on this member" value={whole(watches)} />
      </dl>
      <Sessions view={view} />
    </>
  );
}

/**
 * Suggests next steps for unhealthy members. Without a leader no member can be removed, so only
 * restarting a member or recovering from the disks restores the cluster.
 */
function WhatToDo({ view }: { readonly view: ClusterView }) {
  const absent = view.members.filter(({ isAbsent }) => isAbsent).map(({ name }) => name);
  const hasLeader = view.frame.leaderlessSince === 0;
  if (absent.length === 0) {
    return (
      <section class="card help">
        <h2>What to do</h2>
        <p>
          All members are responding.{' '}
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
        {absent.join(' and ')}:
      </p>
      <Command text="systemctl status rollcall" />
      {hasLeader ? (
        <>
          <p>If that host is permanently lost, remove the member before adding a replacement:</p>
          <Command text={command(['members', 'remove', absent[0]!])} />
        </>
      ) : (
        <>
          <p>
            Only if a majority of the disks are permanently lost, recover from the remaining members:
          </p>
          <Command text="rollcall recover --help" />
        </>
      )}
    </section>
  );
}

function Member({ member }: { readonly member: MemberRow }) {
  const { name, address, role, isWell, trouble, version, behind } = member;
  return (
    <li class={`card ${isWell ? '' : 'ill'}`}>
      <h2>
        <Sign name={isWell ? 'well' : 'broken'} />
        {name} <span>{role}</span>
      </h2>
      {trouble !== '' && <p class="trouble">{trouble}</p>}
      <p class="faint">
        <span class="code">{address}</span>
        <br />
        {version}
        {behind !== undefined &&
          (behind === 0 ? ', up to date' : `, ${counted(behind, 'change')} behind`)}
      </p>
    </li>
  );
}

function Sessions({ view }: { readonly view: ClusterView }) {
  const { sessions, sessionsInAll, frame } = view;
  if (sessions === undefined) return null;
  if (sessions.length === 0) return <p class="faint">There are no sessions.</p>;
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
              <span class="aloud">Actions</span>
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
              <td class="number">{counted(session.nodes, 'node')}</td>
              <td class="does">
                {frame.may.operate && (
                  <Act go={() => askEndSession(session)}>
                    Revoke<span class="aloud"> the session of {session.label || session.name}</span>
                  </Act>
                )}
              </td>
            </tr>
          ))}
        </tbody>
      </table>
      {sessionsInAll > sessions.length && (
        <p class="pages">
          {whole(sessions.length)} of {whole(sessionsInAll)}. <code>rollcall sessions</code> lists
          all of them.
        </p>
      )}
    </section>
  );
}
