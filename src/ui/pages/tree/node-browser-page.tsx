/** The Tree page, which browses nodes and their values. */

import { useSignal } from '@preact/signals';
import { describeSize } from '../../../common/format/units.js';
import { splitPath, validatePath } from '../../../common/model/path.js';
import type { TreeView } from '../../../common/model/ui-views.js';
import { Command, formatCommand } from '../../components/cli-command.js';
import { ActionButton } from '../../components/confirm-dialog.js';
import { Filter } from '../../components/list-filter.js';
import { Icon } from '../../components/status-icons.js';
import { type Listing, useView } from '../../data/view-feed.js';
import { formatCount } from '../../format/number-format.js';
import { buildHref, currentRoute, navigate } from '../../router.js';
import { QueueCard } from '../locks/queue-panels.js';
import { Loading } from '../overview-page.js';
import { DeletedNodes } from './deleted-nodes.js';
import { beginDraft, getDraft } from './drafts.js';
import { Editor } from './node-editor.js';
import { DeletedNodeCard, ValueCard } from './node-value-card.js';

export function TreePage() {
  const { names, query } = currentRoute.value;
  const path = `/${names.join('/')}`;
  const { find = '', after = '', deleted } = query;
  const { view, isPrevious } = useView('tree', { path, find, after, deleted }, path);
  if (view === undefined) return <Loading />;
  const { value, children, grantedPaths } = view;
  const isRoot = names.length === 0;
  const isEmpty = isRoot && children.length + grantedPaths.length === 0 && find + after === '';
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
      {view.queue && <QueueCard queue={view.queue} />}
      {value !== undefined && !isRoot && <ValueCard key={path} view={view} value={value} />}
      {value === undefined && !isRoot && <AbsentNode key={path} view={view} />}
      {!isPrevious && <DeletedNodes view={view} />}
      {grantedPaths.length > 0 && <GrantedPaths paths={grantedPaths} />}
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
function AbsentNode({ view }: { readonly view: TreeView }) {
  const { path, history, deleted, grantedPaths, frame } = view;
  const draft = getDraft(path);
  if (draft !== undefined) return <Editor view={view} draft={draft} />;
  if (history.length > 0) return <DeletedNodeCard view={view} />;
  if (grantedPaths.length > 0 || deleted?.nodes.length) return null;
  return (
    <p class="empty">
      <b>There is no node at {path}</b>, or you do not have permission to see it.{' '}
      {frame.may.write && <ActionButton onClick={() => beginDraft(path)}>Create it</ActionButton>}
    </p>
  );
}

/** Links to the paths that a user may read, which a listing of their parent would not reveal. */
function GrantedPaths({ paths }: { readonly paths: readonly string[] }) {
  return (
    <section>
      <h2>Paths that you may read</h2>
      <ul class="matches">
        {paths.map((path) => (
          <li key={path}>
            <Icon name="folder" />
            <a href={buildHref('tree', splitPath(path))}>
              <bdi>{path}</bdi>
            </a>
          </li>
        ))}
      </ul>
    </section>
  );
}

function EmptyTree({ view }: { readonly view: TreeView }) {
  if (!view.mayRead) {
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

const focusField = (field: HTMLInputElement | null) => field?.focus();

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
  const close = () => {
    isOpen.value = false;
  };
  const onSubmit = (event: SubmitEvent) => {
    event.preventDefault();
    close();
    if (getDraft(name.value) === undefined) beginDraft(name.value);
    navigate(buildHref('tree', splitPath(name.value)));
  };
  return (
    <form class="new-value" onSubmit={onSubmit}>
      <input
        ref={focusField}
        aria-label="Path of the new node"
        class="code"
        required
        pattern="/.*[^\/]"
        value={name}
        onKeyDown={({ key }) => key === 'Escape' && close()}
        onInput={({ currentTarget }) => {
          name.value = currentTarget.value;
          const error = validatePath(name.value);
          currentTarget.setCustomValidity(error === undefined ? '' : `Invalid path: ${error}`);
        }}
      />
      <button type="button" onClick={close}>
        Cancel
      </button>
      <button type="submit" class="main">
        Continue
      </button>
    </form>
  );
}

type ChildListProps = Listing<TreeView> & { readonly find: string };

function ChildrenSection({ view, find, isPrevious }: ChildListProps) {
  const { path, children, next } = view;
  const isFirstPage = !currentRoute.value.query.after;
  const isRoot = path === '/';
  if (children.length === 0 && find === '' && isFirstPage) return null;
  return (
    <section>
      {!isRoot && <h2>Children</h2>}
      <div class="filters">
        <Filter label={isRoot ? 'Search by name' : 'Search by name or contents'} />
      </div>
      {children.length === 0 ? (
        <p class="empty">
          {isFirstPage && next === undefined ? (
            <b>Nothing matches “{find}”.</b>
          ) : (
            <b>This part of the subtree has no results.</b>
          )}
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
          <p class="faint">Existing nodes are not overwritten. ACLs are copied too.</p>
        </details>
      )}
      {(next !== undefined || !isFirstPage) && (
        <p class="pages">
          {!isFirstPage && <a href={buildHref('tree', splitPath(path), { find })}>First page</a>}
          {next !== undefined && (
            <>
              <span>
                {find === '' ? 'There are more children.' : 'The search has not covered all nodes.'}
              </span>
              <a href={buildHref('tree', splitPath(path), { find, after: next })}>Next</a>
            </>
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
