/**
 * Confines the bidirectional controls in all text of the web UI. Users choose labels, names and
 * values, and one override (U+202E) in them would reverse the rest of the sentence. The character
 * stays in the text, so that a copy is exact, and a marker shows where it is.
 */
import { type ComponentChildren, Fragment, options } from 'preact';
import './bidi-controls.css';

/** Matches the embeddings, overrides and isolates, whose effect extends to the text after them. */
const BIDI_CONTROL = /([\u202a-\u202e\u2066-\u2069])/;
const MARKER_CLASS = 'bidi-control';
/** These elements cannot contain a marker. */
const TEXT_ONLY_ELEMENTS = new Set(['option', 'textarea', 'title', 'text']);

/** Installs a hook that sees every element, so that no page has to remember this. Call it once. */
export function confineBidiControls(): void {
  const nextHook = options.vnode;
  options.vnode = (vnode) => {
    const { type } = vnode;
    const props: { class?: string; children?: ComponentChildren } = vnode.props;
    const isContainer =
      typeof type === 'string' ? !TEXT_ONLY_ELEMENTS.has(type) : type === Fragment;
    if (isContainer && props.class !== MARKER_CLASS && hasControl(props.children))
      props.children = markControls(props.children);
    nextHook?.(vnode);
  };
}

function hasControl(children: ComponentChildren): boolean {
  if (Array.isArray(children)) return children.some(hasControl);
  return typeof children === 'string' && BIDI_CONTROL.test(children);
}

function markControls(children: ComponentChildren): ComponentChildren {
  if (Array.isArray(children)) return children.map(markControls);
  if (typeof children !== 'string') return children;
  return children.split(BIDI_CONTROL).map((part, i) => (i % 2 === 0 ? part : toMarker(part)));
}

function toMarker(control: string) {
  return (
    <span class={MARKER_CLASS} data-code={`U+${control.charCodeAt(0).toString(16).toUpperCase()}`}>
      {control}
    </span>
  );
}
