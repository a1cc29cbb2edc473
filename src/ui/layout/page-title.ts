/** Lets a page name the browser tab, which otherwise shows the last segment of the route. */
import { signal } from '@preact/signals';
import { useLayoutEffect } from 'preact/hooks';

export const pageTitleOverride = signal<string | undefined>(undefined);

export function usePageTitle(title: string | undefined): void {
  useLayoutEffect(() => {
    pageTitleOverride.value = title;
    return () => {
      pageTitleOverride.value = undefined;
    };
  }, [title]);
}
