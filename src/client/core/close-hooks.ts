/** Lets a recipe that is built on the public API clean up when its client is closed. */

type CloseHook = () => Promise<void>;

const hooksByClient = new WeakMap<object, Set<CloseHook>>();

/** Adds a hook that runs while the client can still make calls. Returns a function that removes it. */
export function addCloseHook(client: object, hook: CloseHook): () => void {
  const hooks = hooksByClient.get(client) ?? new Set();
  hooksByClient.set(client, hooks.add(hook));
  return () => void hooks.delete(hook);
}

export async function runCloseHooks(client: object): Promise<void> {
  await Promise.allSettled([...(hooksByClient.get(client) ?? [])].map((hook) => hook()));
}
