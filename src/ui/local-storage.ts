/** What a person has chosen, kept by the browser where it keeps anything: a private window may refuse. */

export function recall(name: string): string | undefined {
  try {
    return localStorage.getItem(`rollcall.${name}`) ?? undefined;
  } catch {
    return undefined;
  }
}

export function remember(name: string, value: string): void {
  try {
    localStorage.setItem(`rollcall.${name}`, value);
  } catch {
    // The choice lasts as long as the page.
  }
}
