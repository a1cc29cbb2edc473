/**
 * Stores user preferences in the browser's local storage, which may be unavailable in a private
 * window.
 */

export function loadPreference(name: string): string | undefined {
  try {
    return localStorage.getItem(`rollcall.${name}`) ?? undefined;
  } catch {
    return undefined;
  }
}

export function savePreference(name: string, value: string): void {
  try {
    localStorage.setItem(`rollcall.${name}`, value);
  } catch {
    // Without storage, the preference lasts only until the page is closed.
  }
}
