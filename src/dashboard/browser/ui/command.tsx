/** Text to copy: the command that does what a button does, or a new token. */
import { Copy } from 'lucide-preact';
import type { JSX } from 'preact';
import { commandLine } from './command-line.ts';
import { toast } from './toast.tsx';

export function Copyable({ text, label }: { readonly text: string; readonly label: string }): JSX.Element {
  const copy = async (): Promise<void> => {
    try {
      await navigator.clipboard.writeText(text);
      toast('Copied');
    } catch {
      toast('The browser does not allow copying here. Select the text instead.');
    }
  };
  return (
    <div class="copyable">
      <code>{text}</code>
      <button type="button" class="icon-button" aria-label={`Copy ${label}`} onClick={() => void copy()}>
        <Copy aria-hidden="true" />
      </button>
    </div>
  );
}

/** `args` are the words after `swarmd`. */
export function Command({ args }: { readonly args: readonly string[] }): JSX.Element {
  return <Copyable text={commandLine(args)} label="the command" />;
}
