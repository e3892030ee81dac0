#compdef swarmd
# zsh completion of swarmd: source <(swarmd completion zsh), or this file as _swarmd in a directory of $fpath
#
# `swarmd __complete LINE` answers with a candidate a line, a tab and what it is; `:files` stands for files.
_swarmd() {
  local value text suffix=' '
  local -a values texts
  while IFS=$'\t' read -r value text; do
    if [[ $value == :files ]]; then
      _files
      return
    fi
    [[ $value == *= ]] && suffix=''
    values+=("$value")
    texts+=("$value${text:+  -- $text}")
  done < <("${words[1]}" __complete "${(j: :)words[1,CURRENT-1]} $PREFIX" 2>/dev/null)
  (( $#values )) && compadd -l -S "$suffix" -d texts -a values
}
if [[ $funcstack[1] == _swarmd ]]; then
  _swarmd
else
  compdef _swarmd swarmd
fi
