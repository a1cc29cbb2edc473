/** The Tree page, which browses nodes and their values. */

import { useSignal } from '@preact/signals';
import { describeSize } from '../../../common/format/units.js';
import type { TreeView } from '../../../common/model/ui-views.js';
import { Command, formatCommand } from '../../components/cli-command.js';
import { ActionButton } from '../../components/confirm-dialog.js';
import { Filter } from '../../components/list-filter.js';
import { Icon } from '../../components/status-icons.js';
import { type Listing, useView } from '../../data/view-feed.js';
import { formatCount } from '../../format/number-format.js';
import { buildHref, currentRoute, navigate } from '../../router.js';
import { Loading } from '../overview-page.js';
import { splitPath } from './node-actions.js';
import { beginDraft, Editor, getDraft } from './node-editor.js';
import { ValueCard } from './node-value-card.js';

export function TreePage() {
  const { names, query } = currentRoute.value;
  const path = `/${names.join('/')}`;
  const { find = '', after = '' } = query;
  const { view, isPrevious } = useView('tree', { path, find, after }, path);
  if (view === undefined) return <Loading />;
  const { value, children } = view;
  const isRoot = names.length === 0;
  const draft = getDraft(path);
  const isEmpty = isRoot && children.length === 0 && find === '';
  return (
    <>
      <div class="head">
        <h1>{isRoot ? 'Tree' : <Breadcrumbs names={names} />}</h1>
        {!isEmpty && view.frame.may.write && (
          <div class="right buttons">
            <NewNodeForm path={path} />
          </div>
        )}
      </div>
      {value !== undefined && !isRoot && <ValueCard key={path} view={view} value={value} />}
      {value === undefined &&
        !isRoot &&
        (draft ? <Editor view={view} draft={draft} /> : <NodeNotFound view={view} />)}
      {isEmpty ? (
        <EmptyTree view={view} />
      ) : (
        <ChildrenSection view={view} find={find} isPrevious={isPrevious} />
      )}
    </>
  );
}

function Breadcrumbs({ names }: { readonly names: readonly string[] }) {
  return (
    <span class="path">
      <a href={buildHref('tree')}>Tree</a>
      {names.map((name, i) => (
        <span key={names.slice(0, i + 1).join('/')}>
          {' / '}
          {i === names.length - 1 ? (
            <bdi>{name}</bdi>
          ) : (
            <a href={buildHref('tree', names.slice(0, i + 1))}>
              <bdi>{name}</bdi>
            </a>
          )}
        </span>
      ))}
    </span>
  );
}

/** Shows the same message whether the node does not exist or the user may not see it. */
function NodeNotFound({ view }: { readonly view: TreeView }) {
  return (
    <p class="empty">
      <b>There is no node at {view.path}</b>, or you do not have permission to see it.
    </p>
  );
}

function EmptyTree({ view }: { readonly view: TreeView }) {
  if (view.value?.mayRead !== true) {
    return (
      <p class="empty">
        <b>You do not have permission to see any nodes.</b> You need a grant for their path, such as{' '}
        <code>read /config</code>.
      </p>
    );
  }
  return (
    <section class="start">
      <p>
        <b>No nodes yet.</b> Store configuration shared by your servers here: limits, feature flags,
        addresses. Watchers are notified of each change immediately.
      </p>
      <Command
        text={formatCommand(['tree', 'create', '/config/limits', '{"rps":100}', '--parents'])}
      />
      {view.frame.may.write && (
        <div class="buttons">
          <NewNodeForm path="/config" />
        </div>
      )}
    </section>
  );
}

function NewNodeForm({ path }: { readonly path: string }) {
  const isOpen = useSignal(false);
  const name = useSignal('');
  if (!isOpen.value) {
    const open = () => {
      isOpen.value = true;
      name.value = path === '/' ? '/' : `${path}/`;
    };
    return <ActionButton onClick={open}>New node</ActionButton>;
  }
  const onSubmit = (event: SubmitEvent) => {
    event.preventDefault();
    isOpen.value = false;
    const names = splitPath(name.value);
    beginDraft(`/${names.join('/')}`, undefined);
    navigate(buildHref('tree', names));
  };
  return (
    <form class="new-value" onSubmit={onSubmit}>
      <input
        ref={(field) => field?.focus()}
        aria-label="Path of the new node"
        class="code"
        required
        pattern="/.*[^\/]"
        value={name}
        onInput={({ currentTarget }) => {
          name.value = currentTarget.value;
        }}
      />
      <button type="submit" class="main">
        Continue
      </button>
    </form>
  );
}

type ChildListProps = Listing<TreeView> & { readonly find: string };

function ChildrenSection({ view, find, isPrevious }: ChildListProps) {
  const { path, children, hasMore } = view;
  const isRoot = path === '/';
  if (children.length === 0 && find === '') return null;
  return (
    <section>
      {!isRoot && <h2>Children</h2>}
      <div class="filters">
        <Filter label={isRoot ? 'Search by name' : 'Search by name or contents'} />
      </div>
      {children.length === 0 ? (
        <p class="empty">
          <b>Nothing matches “{find}”.</b>
        </p>
      ) : (
        <ChildTable view={view} find={find} isPrevious={isPrevious} />
      )}
      {find === '' && (
        <details class="bulk-actions">
          <summary>Copy these nodes to another cluster with the CLI</summary>
          <Command
            text={`${formatCommand(['tree', 'export', path])} | rollcall --context OTHER tree import -`}
          />
          <p class="faint">
            Existing nodes are not overwritten. The CLI also copies ACLs, which a file exported from
            this page does not include.
          </p>
        </details>
      )}
      {hasMore && (
        <p class="pages">
          There are more results.{' '}
          {find === '' && (
            <a href={buildHref('tree', splitPath(path), { after: children.at(-1)!.path })}>Next</a>
          )}
        </p>
      )}
    </section>
  );
}

function ChildTable({ view, find, isPrevious }: ChildListProps) {
  return (
    <table class={isPrevious ? 'outdated' : ''}>
      <thead>
        <tr>
          <th>Name</th>
          <th class="number">Size</th>
          <th class="number">Children</th>
        </tr>
      </thead>
      <tbody>
        {view.children.map((child) => (
          <tr key={child.path}>
            <th scope="row">
              <a href={buildHref('tree', splitPath(child.path))}>
                <Icon name={child.children > 0 ? 'folder' : 'tree'} />
                <bdi>{find === '' ? splitPath(child.path).at(-1) : child.path}</bdi>
              </a>
            </th>
            <td class="number">{child.bytes > 0 ? describeSize(child.bytes) : ''}</td>
            <td class="number faint">
              {child.children > 0 ? formatCount(child.children, 'node') : ''}
            </td>
          </tr>
        ))}
      </tbody>
    </table>
  );
}
