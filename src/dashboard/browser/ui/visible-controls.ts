/** Shows control characters in all rendered text as escapes, as the commands do. */
import { options } from 'preact';
import { escapeValue } from '../../../base/control-characters.ts';

/** Those that are invisible, or reorder the text after them. Dates in right-to-left languages need the three marks. */
const CONTROLS = /(?![\t\n\r\u061c\u200e\u200f])[\p{Cc}\p{Bidi_Control}]/gu;

export function showControls(): void {
  const next = options.vnode;
  options.vnode = (vnode) => {
    // The properties of a text node are its text.
    const text = vnode as { props: unknown };
    if (typeof text.props === 'string') text.props = text.props.replace(CONTROLS, escapeValue);
    next?.(vnode);
  };
}
