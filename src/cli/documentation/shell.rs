//! Finds the invocations of `collector` in a shell script. Variables are not expanded.

use std::mem::take;

/// Returns the arguments of each invocation, without the program's name.
pub fn invocations(script: &str) -> Vec<Vec<String>> {
    let mut found = Vec::new();
    let joined = script.replace("\\\n", " ");
    for command in joined.lines().flat_map(commands) {
        let is_prefix = |word: &&str| ["$", "sudo"].contains(word) || word.contains('=');
        let words: Vec<&str> = command.iter().map(String::as_str).skip_while(is_prefix).collect();
        let arguments = match words.as_slice() {
            ["sh", "-c", nested] => {
                found.extend(invocations(nested));
                continue;
            }
            ["cargo", "run", "--", arguments @ ..] | ["cargo", "dev", arguments @ ..] => arguments,
            [program, arguments @ ..] if program.rsplit('/').next() == Some("collector") => arguments,
            _ => continue,
        };
        if !arguments.is_empty() {
            found.push(arguments.iter().map(|word| (*word).to_owned()).collect());
        }
    }
    found
}

/// Splits a line into commands, and each command into words.
fn commands(line: &str) -> Vec<Vec<String>> {
    let mut commands: Vec<Vec<String>> = Vec::new();
    let mut words: Vec<String> = Vec::new();
    let mut word = String::new();
    let mut quote: Option<char> = None;
    for character in line.chars().chain([' ']) {
        match (quote, character) {
            (Some(open), _) if character == open => quote = None,
            (None, '\'' | '"') => quote = Some(character),
            (None, '#') if word.is_empty() => break,
            (None, ' ' | '\t' | '|' | ';' | '&' | '>') => {
                if !word.is_empty() {
                    words.push(take(&mut word));
                }
                if !character.is_whitespace() {
                    commands.push(take(&mut words));
                }
            }
            _ => word.push(character),
        }
    }
    commands.push(words);
    commands
}

#[test]
fn only_invocations_of_the_collector_are_found() {
    let script = "$ A=b /bin/collector run \\\n  --x='a \"b\"' # comment\n\
                  helm install collector chart\n\
                  sudo sh -c '. file; collector rbac $FILE | kubectl apply'\n\
                  cargo run -- fmt > out";
    let found: Vec<String> = invocations(script).iter().map(|words| words.join(",")).collect();
    assert_eq!(found, ["run,--x=a \"b\"", "rbac,$FILE", "fmt"]);
}
