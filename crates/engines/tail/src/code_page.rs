//! The DOS code pages that Alloy supports and `encoding_rs` does not.

use std::sync::LazyLock;

/// The IANA names of each code page, and the characters of the bytes 0x80 to 0xff.
const CODE_PAGES: &[(&[&str], &str)] = &[
    (
        &["IBM437", "cp437", "437", "csPC8CodePage437"],
        "ÇüéâäàåçêëèïîìÄÅÉæÆôöòûùÿÖÜ¢£¥₧ƒáíóúñÑªº¿⌐¬½¼¡«»░▒▓│┤╡╢╖╕╣║╗╝╜╛┐\
         └┴┬├─┼╞╟╚╔╩╦╠═╬╧╨╤╥╙╘╒╓╫╪┘┌█▄▌▐▀αßΓπΣσµτΦΘΩδ∞φε∩≡±≥≤⌠⌡÷≈°∙·√ⁿ²■\
         \u{a0}",
    ),
    (
        &["IBM850", "cp850", "850", "csPC850Multilingual"],
        "ÇüéâäàåçêëèïîìÄÅÉæÆôöòûùÿÖÜø£Ø×ƒáíóúñÑªº¿®¬½¼¡«»░▒▓│┤ÁÂÀ©╣║╗╝¢¥┐\
         └┴┬├─┼ãÃ╚╔╩╦╠═╬¤ðÐÊËÈıÍÎÏ┘┌█▄¦Ì▀ÓßÔÒõÕµþÞÚÛÙýÝ¯´\u{ad}±‗¾¶§÷¸°¨·\
         ¹³²■\u{a0}",
    ),
    (
        &["IBM852", "cp852", "852", "csPCp852"],
        "ÇüéâäůćçłëŐőîŹÄĆÉĹĺôöĽľŚśÖÜŤťŁ×čáíóúĄąŽžĘę¬źČş«»░▒▓│┤ÁÂĚŞ╣║╗╝Żż┐\
         └┴┬├─┼Ăă╚╔╩╦╠═╬¤đĐĎËďŇÍÎě┘┌█▄ŢŮ▀ÓßÔŃńňŠšŔÚŕŰýÝţ´\u{ad}˝˛ˇ˘§÷¸°¨˙\
         űŘř■\u{a0}",
    ),
    (
        &["IBM855", "cp855", "855", "csIBM855"],
        "ђЂѓЃёЁєЄѕЅіІїЇјЈљЉњЊћЋќЌўЎџЏюЮъЪаАбБцЦдДеЕфФгГ«»░▒▓│┤хХиИ╣║╗╝йЙ┐\
         └┴┬├─┼кК╚╔╩╦╠═╬¤лЛмМнНоОп┘┌█▄Пя▀ЯрРсСтТуУжЖвВьЬ№\u{ad}ыЫзЗшШэЭщЩ\
         чЧ§■\u{a0}",
    ),
    (
        &["IBM00858", "CP00858", "CCSID00858", "PC-Multilingual-850+euro", "csIBM00858"],
        "ÇüéâäàåçêëèïîìÄÅÉæÆôöòûùÿÖÜø£Ø×ƒáíóúñÑªº¿®¬½¼¡«»░▒▓│┤ÁÂÀ©╣║╗╝¢¥┐\
         └┴┬├─┼ãÃ╚╔╩╦╠═╬¤ðÐÊËÈ€ÍÎÏ┘┌█▄¦Ì▀ÓßÔÒõÕµþÞÚÛÙýÝ¯´\u{ad}±‗¾¶§÷¸°¨·\
         ¹³²■\u{a0}",
    ),
    (
        &["IBM860", "cp860", "860", "csIBM860"],
        "ÇüéâãàÁçêÊèÍÔìÃÂÉÀÈôõòÚùÌÕÜ¢£Ù₧ÓáíóúñÑªº¿Ò¬½¼¡«»░▒▓│┤╡╢╖╕╣║╗╝╜╛┐\
         └┴┬├─┼╞╟╚╔╩╦╠═╬╧╨╤╥╙╘╒╓╫╪┘┌█▄▌▐▀αßΓπΣσµτΦΘΩδ∞φε∩≡±≥≤⌠⌡÷≈°∙·√ⁿ²■\
         \u{a0}",
    ),
    (
        &["IBM862", "cp862", "862", "csPC862LatinHebrew"],
        "\u{5d0}\u{5d1}\u{5d2}\u{5d3}\u{5d4}\u{5d5}\u{5d6}\u{5d7}\u{5d8}\
         \u{5d9}\u{5da}\u{5db}\u{5dc}\u{5dd}\u{5de}\u{5df}\u{5e0}\u{5e1}\
         \u{5e2}\u{5e3}\u{5e4}\u{5e5}\u{5e6}\u{5e7}\u{5e8}\u{5e9}\u{5ea}¢\
         £¥₧ƒáíóúñÑªº¿⌐¬½¼¡«»░▒▓│┤╡╢╖╕╣║╗╝╜╛┐└┴┬├─┼╞╟╚╔╩╦╠═╬╧╨╤╥╙╘╒╓╫╪┘┌█\
         ▄▌▐▀αßΓπΣσµτΦΘΩδ∞φε∩≡±≥≤⌠⌡÷≈°∙·√ⁿ²■\u{a0}",
    ),
    (
        &["IBM863", "cp863", "863", "csIBM863"],
        "ÇüéâÂà¶çêëèïî‗À§ÉÈÊôËÏûù¤ÔÜ¢£ÙÛƒ¦´óú¨¸³¯Î⌐¬½¼¾«»░▒▓│┤╡╢╖╕╣║╗╝╜╛┐\
         └┴┬├─┼╞╟╚╔╩╦╠═╬╧╨╤╥╙╘╒╓╫╪┘┌█▄▌▐▀αßΓπΣσµτΦΘΩδ∞φε∩≡±≥≤⌠⌡÷≈°∙·√ⁿ²■\
         \u{a0}",
    ),
    (
        &["IBM865", "cp865", "865", "csIBM865"],
        "ÇüéâäàåçêëèïîìÄÅÉæÆôöòûùÿÖÜø£Ø₧ƒáíóúñÑªº¿⌐¬½¼¡«¤░▒▓│┤╡╢╖╕╣║╗╝╜╛┐\
         └┴┬├─┼╞╟╚╔╩╦╠═╬╧╨╤╥╙╘╒╓╫╪┘┌█▄▌▐▀αßΓπΣσµτΦΘΩδ∞φε∩≡±≥≤⌠⌡÷≈°∙·√ⁿ²■\
         \u{a0}",
    ),
];

/// A single-byte DOS encoding whose lower half is ASCII.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct CodePage(u8);

impl CodePage {
    /// Looks up an IANA name or alias, ignoring case.
    #[must_use]
    pub fn for_name(name: &str) -> Option<Self> {
        let has_name = |names: &[&str]| names.iter().any(|alias| alias.eq_ignore_ascii_case(name));
        let index = CODE_PAGES.iter().position(|(names, _)| has_name(names))?;
        u8::try_from(index).ok().map(Self)
    }

    /// Decodes bytes, each of which is a character.
    #[must_use]
    pub fn decode(self, bytes: &[u8]) -> String {
        static TABLES: LazyLock<Vec<Vec<char>>> = LazyLock::new(|| {
            let table = |upper: &str| -> Vec<char> { ('\0'..='\x7f').chain(upper.chars()).collect() };
            CODE_PAGES.iter().map(|(_, upper)| table(upper)).collect()
        });
        let table = &TABLES[usize::from(self.0)];
        bytes.iter().map(|byte| table[usize::from(*byte)]).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_byte_has_a_character() {
        for (names, upper) in CODE_PAGES {
            assert_eq!(upper.chars().count(), 128, "{names:?}");
        }
    }
}
