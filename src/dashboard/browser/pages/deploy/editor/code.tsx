/** CodeMirror, in the dashboard's colours. Tab leaves it, as it does any other field. */
import { defaultKeymap, history, historyKeymap } from '@codemirror/commands';
import { yaml } from '@codemirror/lang-yaml';
import { bracketMatching, HighlightStyle, indentOnInput, syntaxHighlighting } from '@codemirror/language';
import { lintGutter, lintKeymap, setDiagnostics } from '@codemirror/lint';
import { searchKeymap } from '@codemirror/search';
import {
  EditorView,
  highlightActiveLineGutter,
  highlightSpecialChars,
  keymap,
  lineNumbers,
  placeholder,
} from '@codemirror/view';
import { tags } from '@lezer/highlight';
import type { JSX } from 'preact';
import { useEffect, useLayoutEffect, useRef } from 'preact/hooks';
import type { Problem } from '../loader/problems.ts';

const underline = (tone: string) => ({
  backgroundImage: 'none',
  textDecoration: `underline wavy var(--${tone})`,
  textUnderlineOffset: '3px',
});
const marker = (tone: string, borderRadius: string) => ({
  content: 'normal',
  background: `var(--${tone})`,
  borderRadius,
});
const PANEL = { background: 'var(--panel)', color: 'var(--text)', borderColor: 'var(--line-strong)' };

const THEME = EditorView.theme({
  '&': { fontSize: '13px' },
  '&.cm-focused': { outline: 'none' },
  '&.cm-focused .cm-gutters': { boxShadow: 'inset 2px 0 var(--accent)' },
  '.cm-scroller': { fontFamily: 'var(--mono)', lineHeight: '1.6' },
  '.cm-content': { caretColor: 'var(--text)', padding: '8px 0' },
  '.cm-gutters': { background: 'var(--panel)', color: 'var(--soft)', border: 'none' },
  '.cm-lineNumbers .cm-gutterElement': { paddingLeft: '12px' },
  '.cm-activeLineGutter': { background: 'none', color: 'var(--text)' },
  '.cm-placeholder': { color: 'var(--soft)' },
  '.cm-panels, .cm-tooltip, .cm-textfield, .cm-button': PANEL,
  '.cm-searchMatch': { background: 'var(--troubled-tint)' },
  '.cm-lintRange-error': underline('broken'),
  '.cm-lintRange-warning': underline('troubled'),
  '.cm-lintRange-info': underline('notice'),
  '.cm-lint-marker': { width: '8px', height: '8px', margin: '4px 0 0 2px' },
  '.cm-lint-marker-error': marker('broken', '1px'),
  '.cm-lint-marker-warning': { ...marker('troubled', '0'), clipPath: 'polygon(50% 0, 100% 100%, 0 100%)' },
  '.cm-lint-marker-info': marker('notice', '50%'),
  // Phones zoom into a field with smaller text.
  '@media (pointer: coarse)': { '&': { fontSize: '16px' } },
});

const HIGHLIGHTS = HighlightStyle.define([
  { tag: tags.propertyName, color: 'var(--notice)' },
  { tag: tags.string, color: 'var(--fine)' },
  { tag: [tags.labelName, tags.typeName, tags.keyword], color: 'var(--troubled)' },
  { tag: [tags.comment, tags.meta, tags.punctuation], color: 'var(--soft)' },
]);

const HANDLERS = EditorView.domEventHandlers({
  // The page opens dropped files; the editor would insert them as UTF-8.
  drop: ({ dataTransfer }) => (dataTransfer?.files.length ?? 0) > 0,
  // To type over highlighted text, Chromium adds a style attribute, which the content security policy forbids.
  beforeinput({ inputType, data, cancelable }, editor) {
    if (inputType !== 'insertText' || data === null || !cancelable || editor.state.selection.main.empty)
      return false;
    editor.dispatch(editor.state.replaceSelection(data), { userEvent: 'input.type', scrollIntoView: true });
    return true;
  },
});

interface CodeProps {
  readonly file: string;
  readonly text: string;
  readonly onChange: (text: string) => void;
  /** Of all files. */
  readonly problems: readonly Problem[];
  /** Each new value moves the cursor to its line. */
  readonly jump: Pick<Problem, 'file' | 'line'> | null;
}

export function Code({ file, text, onChange, problems, jump }: CodeProps): JSX.Element {
  const parent = useRef<HTMLDivElement>(null);
  const view = useRef<EditorView>(null);
  const latest = useRef({ text, onChange });
  latest.current.onChange = onChange;
  useLayoutEffect(() => {
    const editor = new EditorView({
      doc: text,
      parent: parent.current as HTMLElement,
      extensions: [
        EditorView.cspNonce.of(
          document.querySelector<HTMLMetaElement>('meta[name="csp-nonce"]')?.content ?? '',
        ),
        EditorView.contentAttributes.of({ 'aria-label': `Text of ${file}`, tabindex: '0' }),
        HANDLERS,
        EditorView.clipboardInputFilter.of((pasted) => pasted.replace(/^\uFEFF/, '')),
        EditorView.updateListener.of(({ docChanged, state }) => {
          if (!docChanged) return;
          latest.current.text = state.doc.toString();
          latest.current.onChange(latest.current.text);
        }),
        highlightSpecialChars({ addSpecialChars: /\p{Bidi_Control}/u }),
        placeholder('Paste or drop a compose file, Kubernetes manifests or a Marathon definition'),
        keymap.of([...defaultKeymap, ...historyKeymap, ...searchKeymap, ...lintKeymap]),
        [
          lineNumbers(),
          highlightActiveLineGutter(),
          lintGutter(),
          history(),
          indentOnInput(),
          bracketMatching(),
        ],
        [yaml(), syntaxHighlighting(HIGHLIGHTS), THEME],
      ],
    });
    view.current = editor;
    latest.current.text = text;
    return () => editor.destroy();
  }, [file]);
  useLayoutEffect(() => {
    const editor = view.current;
    if (editor !== null && text !== latest.current.text)
      editor.dispatch({ changes: { from: 0, to: editor.state.doc.length, insert: text } });
  }, [text]);
  useEffect(() => {
    const editor = view.current;
    if (editor === null) return;
    const diagnostics = problems
      .filter((problem) => problem.file === file)
      .map(({ level, line, message }) => ({ ...rangeOf(editor, line), severity: level, message }));
    editor.dispatch(setDiagnostics(editor.state, diagnostics));
  }, [problems, file]);
  useEffect(() => {
    const editor = view.current;
    if (editor === null || jump?.file !== file) return;
    const anchor = rangeOf(editor, jump.line).from;
    editor.dispatch({ selection: { anchor }, effects: EditorView.scrollIntoView(anchor, { y: 'center' }) });
    editor.focus();
  }, [jump]);
  return <div class="deploy-code" ref={parent} />;
}

/** A line without its indentation. */
function rangeOf(
  { state: { doc } }: EditorView,
  line: number,
): { readonly from: number; readonly to: number } {
  const { from, to, text } = doc.line(Math.max(1, Math.min(doc.lines, line)));
  return { from: from + Math.max(0, text.search(/\S/)), to };
}
