"""The English and German words by which `person_columns` recognises persons."""


def _words(text: str) -> frozenset[str]:
    return frozenset(text.split())


# Numbers under these headers are IDs. Under others, such as "doctor", they may be counts.
SUBJECTS = _words("patient subject subj participant respondent person individual user customer student kid proband")
PERSONS = SUBJECTS | _words("""
    member pupil employee worker staff applicant candidate borrower donor passenger voter player athlete speaker writer
    author doctor physician surgeon nurse therapist teacher driver owner caregiver inmate defendant rater interviewer
    kunde teilnehmer mitarbeiter nutzer benutzer arzt
""")
# These stand for persons only before a word for an ID or a name: "account_no", but not "account".
HOLDERS = _words("""
    pat pt cust emp client child mother father parent family household account record case passport medical social
    security mobile
""")
IDS = _words("id uid uuid guid identifier usubjid")
ID_WORDS = IDS | _words("no nr nbr num number nummer code key")
NAME_WORDS = _words("name names surname forename nickname initials fname lname vorname nachname")
NAME_PARTS = _words("first last middle full given maiden")
QUALIFIERS = NAME_PARTS | _words("unique of s")
CONTACTS = _words("email phone telephone address ssn mrn nhs iban pid")
# Organisations and regions.
PLACES = _words("""
    site hospital clinic centre center ward practice pharmacy lab laboratory institute institution university college
    school bank branch company firm office agency department organisation organization store shop factory plant station
    country nation state province region county district city town village location area
    klinik klinikum krankenhaus standort zentrum schule filiale stadt land
""")
THINGS = _words("""
    type kind class category group status level source product item article movie book song brand model drug medication
    diagnosis disease icd procedure treatment gene species breed occupation job team course question
""")
# Common in many countries, and seldom anything but a name.
GIVEN_NAMES = _words("""
    aaron adam ahmed aisha alan albert alex alexander ali alice amanda amy ana andrea andreas andrew angela ann anna
    anne anthony antonio arthur barbara ben benjamin betty bill bob brian carl carlos carmen carol catherine charles
    chen chris christine christopher claire clara daniel dave david deborah dennis diana donald donna dorothy edward
    elena elizabeth emily emma eric eva fatima felix francesco frank gary george giovanni giuseppe hannah hans harry
    hassan helen henry hiroshi ibrahim ivan jack jacob james jane jason jean jeff jeffrey jennifer jessica jim joe john
    jonas jonathan jorge jose joseph joshua juan julia julie karen karl kate katherine kenneth kevin kim klaus larry
    laura lea lena leon li linda lisa liu luca lucas lucy luis lukas marco margaret maria marie mario martin mary
    matthew mehmet melissa mia michael michelle miguel mike mohamed mohammed muhammad nancy nicholas nicole noah olga
    oliver olivia omar patricia patrick paul pedro peter pierre priya rachel rahul raj rebecca richard robert ronald
    ruth ryan sam samuel sandra sara sarah scott sharon simon sofia sophia sophie stefan stephanie stephen steve steven
    susan thomas tim timothy tom ursula walter wang wei william wolfgang yuki zhang
""")
