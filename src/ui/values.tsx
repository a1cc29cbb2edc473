/** The Tree page, which browses nodes and their values. */

import { useSignal } from '@preact/signals';
import { describeSize } from '../format/units.js';
import type { ValuesView } from '../model/ui-views.js';
import { Command, command } from './commands.js';
import { Act } from './confirm-dialog.js';
import { beginDraft, draftOf, Editor } from './editor.js';
import { type Listing, see } from './feed.js';
import { Filter } from './filter.js';
import { counted } from './numbers.js';
import { Loading } from './overview.js';
import { go, hrefOf, place } from './router.js';
import { Sign } from './status-icons.js';
import { ValueCard } from './value.js';
import { namesOf } from './value-actions.js';
import { ExportButton, ImportButton } from './value-files.js';

export function ValuesPage() {
  const { names, query } = place.value;
  const path = `/${names.join('/')}`;
  const { find = '', after = '' } = query;
  const { view, isEarlier } = see('values', { path, find, after }, path);
  if (view === undefined) return <Loading />;
  const { value, children } = view;
  const isRoot = names.length === 0;
  const draft = draftOf(path);
  const isEmpty = isRoot && children.length === 0 && find === '';
  return (
    <>
      <div class="head">
        <h1>{isRoot ? 'Tree' : <Crumbs names={names} />}</h1>
        {!isEmpty && (
          <div class="right buttons">
            {children.length > 0 && <ExportButton path={path} />}
            {view.frame.may.write && isRoot && <ImportButton />}
            {view.frame.may.write && <NewValue path={path} />}
          </div>
        )}
      </div>
      {value !== undefined && !isRoot && <ValueCard key={path} view={view} value={value} />}
      {value === undefined &&
        !isRoot &&
        (draft ? <Editor view={view} draft={draft} /> : <Nothing view={view} />)}
      {isEmpty ? <NoValues view={view} /> : <Below view={view} find={find} isEarlier={isEarlier} />}
    </>
  );
}

function Crumbs({ names }: { readonly names: readonly string[] }) {
  return (
    <span class="path">
      <a href={hrefOf('values')}>Tree</a>
      {names.map((name, i) => (
        <span key={names.slice(0, i + 1).join('/')}>
          {' / '}
          {i === names.length - 1 ? (
            <bdi>{name}</bdi>
          ) : (
            <a href={hrefOf('values', names.slice(0, i + 1))}>
              <bdi>{name}</bdi>
            </a>
          )}
        </span>
      ))}
    </span>
  );
}

/** Shows the same message whether the node does not exist or the user may not see it. */
function Nothing({ view }: { readonly view: ValuesView }) {
  return (
    <p class="empty">
      <b>There is no node at {view.path}</b>, or you do not have permission to see it.
    </p>
  );
}

function NoValues({ view }: { readonly view: ValuesView }) {
  if (view.value?.mayRead !== true) {
    return (
      <p class="empty">
        <b>You do not have permission to see any nodes.</b> You need a grant for their
        path, such as <code>read /config</code>.
      </p>
    );
  }
  return (
    <section class="start">
      <p>
        <b>No nodes yet.</b> Store configuration shared by your servers here: limits, feature flags,
        addresses. Watchers are notified of each change immediately.
      </p>
      <Command text={command(['tree', 'create', '/config/limits', '{"rps":100}', '--parents'])} />
      {view.frame.may.write && (
        <div class="buttons">
          <ImportButton />
          <NewValue path="/config" />
        </div>
      )}
    </section>
  );
}

function NewValue({ path }: { readonly path: string }) {
  const isOpen = useSignal(false);
  const name = useSignal('');
  if (!isOpen.value) {
    const open = () => {
      isOpen.value = true;
      name.value = path === '/' ? '/' : `${path}/`;
    };
    return <Act go={open}>New node</Act>;
  }
  const begin = (event: SubmitEvent) => {
    event.preventDefault();
    isOpen.value = false;
    const names = namesOf(name.value);
    beginDraft(`/${names.join('/')}`, undefined);
    go(hrefOf('values', names));
  };
  return (
    <form class="new-value" onSubmit={begin}>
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

type Found = Listing<ValuesView> & { readonly find: string };

function Below({ view, find, isEarlier }: Found) {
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
        <Children view={view} find={find} isEarlier={isEarlier} />
      )}
      {find === '' && (
        <details class="along">
          <summary>Copy these nodes to another cluster with the CLI</summary>
          <Command
            text={`${command(['tree', 'export', path])} | rollcall --context OTHER tree import -`}
          />
          <p class="faint">
            Existing nodes are not overwritten. The CLI also copies ACLs, which a file
            exported from this page does not include.
          </p>
        </details>
      )}
      {hasMore && (
        <p class="pages">
          There are more results.{' '}
          {find === '' && (
            <a href={hrefOf('values', namesOf(path), { after: children.at(-1)!.path })}>Next</a>
          )}
        </p>
      )}
    </section>
  );
}

function Children({ view, find, isEarlier }: Found) {
  return (
    <table class={isEarlier ? 'earlier' : ''}>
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
              <a href={hrefOf('values', namesOf(child.path))}>
                <Sign name={child.children > 0 ? 'folder' : 'values'} />
                <bdi>{find === '' ? namesOf(child.path).at(-1) : child.path}</bdi>
              </a>
            </th>
            <td class="number">{child.bytes > 0 ? describeSize(child.bytes) : ''}</td>
            <td class="number faint">
              {child.children > 0 ? counted(child.children, 'node') : ''}
            </td>
          </tr>
        ))}
      </tbody>
    </table>
  );
}
