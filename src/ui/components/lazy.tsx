/**
 * Loads components on demand, which keeps the first view small. A module that is loaded this way
 * brings its own styles with `import '../name.css'`.
 */
import { signal } from '@preact/signals';
import type { FunctionComponent } from 'preact';
import { Icon } from './status-icons.js';

/**
 * Returns a component that calls `load` when it is first rendered. Call it at the top level of a
 * module: `const Page = lazy(async () => (await import('../page.js')).Page)`.
 */
export function lazy<Props extends object>(
  load: () => Promise<FunctionComponent<Props>>,
): FunctionComponent<Props> {
  const loaded = signal<FunctionComponent<Props> | undefined>(undefined);
  let isRequested = false;
  return (props) => {
    if (!isRequested) {
      isRequested = true;
      void load()
        .catch(() => LoadError)
        .then((component) => {
          loaded.value = component;
        });
    }
    const Component = loaded.value;
    if (Component === undefined) return <div class="loading" role="status" aria-label="Loading" />;
    return <Component {...props} />;
  };
}

/** Offers a reload instead of a retry, because browsers cache the failure of a module import. */
function LoadError() {
  return (
    <p class="error" role="alert">
      <Icon name="risk" />
      This part of the web UI failed to load. The member may be down, or may have been upgraded.{' '}
      <button type="button" onClick={() => location.reload()}>
        Reload
      </button>
    </p>
  );
}
