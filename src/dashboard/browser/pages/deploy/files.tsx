/** Opening, dropping and saving files. */
import type { ComponentChildren, JSX } from 'preact';
import { useRef, useState } from 'preact/hooks';
import { invalidArgument, SwarmdError } from '../../../../base/errors.ts';
import { SENT_BYTES_MAX, SENT_FILES_MAX } from '../../../../model/stack/bundle.ts';
import { bytesText } from '../../ui/format.ts';
import type { Attachment } from './editor/draft.ts';

/** Throws INVALID_ARGUMENT, before it reads a file that is too large. */
export function readFiles(files: readonly File[], bytesMax: number): Promise<Attachment[]> {
  const read = async (file: File): Promise<Attachment> => {
    if (file.size > bytesMax) throw invalidArgument(`${file.name} is larger than ${bytesText(bytesMax)}`);
    try {
      return { file: file.name, content: new Uint8Array(await file.arrayBuffer()) };
    } catch (cause) {
      const message = `cannot read ${file.name}; if it is a directory, open its files`;
      throw new SwarmdError('INVALID_ARGUMENT', message, { cause });
    }
  };
  return Promise.all(files.map(read));
}

/** The files of a chosen folder without `.git`, by their paths in it. Throws before it reads too much. */
export async function readDirectory(chosen: readonly File[]): Promise<Attachment[]> {
  const files = chosen.filter(({ webkitRelativePath }) => !webkitRelativePath.split('/').includes('.git'));
  if (files.length > SENT_FILES_MAX || files.reduce((sum, { size }) => sum + size, 0) > SENT_BYTES_MAX)
    throw invalidArgument(`the folder has more than ${SENT_FILES_MAX} files or ${bytesText(SENT_BYTES_MAX)}`);
  const named = files.map((file) => new File([file], file.webkitRelativePath.replace(/^[^/]*\//, '')));
  return await readFiles(named, SENT_BYTES_MAX);
}

interface FilesProps {
  readonly onFiles: (files: readonly File[]) => void;
  readonly children: ComponentChildren;
}

export function OpenButton(
  props: FilesProps & {
    readonly label?: string;
    readonly isMultiple?: boolean;
    readonly isDirectory?: boolean;
  },
): JSX.Element {
  const input = useRef<HTMLInputElement>(null);
  const open = ({ currentTarget }: { readonly currentTarget: HTMLInputElement }): void => {
    const files = [...(currentTarget.files ?? [])];
    // The same file can then be opened again.
    currentTarget.value = '';
    if (files.length > 0) props.onFiles(files);
  };
  return (
    <>
      <button type="button" class="button" aria-label={props.label} onClick={() => input.current?.click()}>
        {props.children}
      </button>
      <input
        ref={input}
        type="file"
        hidden
        multiple={props.isMultiple === true}
        {...(props.isDirectory && { webkitdirectory: true })}
        onChange={open}
      />
    </>
  );
}

export function DropZone({ onFiles, children }: FilesProps): JSX.Element {
  const [isOver, setOver] = useState(false);
  const handle = (event: DragEvent): void => {
    if (event.dataTransfer?.types.includes('Files') !== true) return;
    event.preventDefault();
    setOver(event.type === 'dragover');
    if (event.type === 'drop') onFiles([...event.dataTransfer.files]);
  };
  return (
    <div
      class={isOver ? 'deploy-drop is-over' : 'deploy-drop'}
      onDragOver={handle}
      onDragLeave={handle}
      onDrop={handle}
    >
      {children}
    </div>
  );
}
